#!/bin/sh
# Hold a lock while the work runs. Mount with lost=TERM,grace=5s to stop the work if the lock is lost.
{
    read -r token <&9 && ./work "$token"
} 9<>/locks/.wait=30s/job
