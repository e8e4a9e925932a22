#!/bin/sh
# Hold a lock while the work runs. The mount stops the work after a loss.
exec 9<>/locks/.wait=30s/job || exit
read -r token <&9 && ./work "$token"   # In ./work, "echo renew >&9" fails after a loss.
status=$?
echo release >&9                       # Otherwise a background process of ./work keeps the lock.
exit "$status"
