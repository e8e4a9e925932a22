#!/bin/sh
# Hold a lock while the work runs. Mount with lost=TERM,grace=5s,lost_scope=renewed to stop it after a loss.
{
    read -r token <&9 && ./work "$token"
} 9<>/locks/.wait=30s/job
