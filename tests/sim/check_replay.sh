#!/bin/sh
# A seed is one run: everything that happens in it is the same the next time.
#
#   check_replay.sh SIM
set -eu
digest() { "$1" --seeds 1-15 | sed -n 's/^digest of what happened: //p'; }
first=$(digest "$1")
again=$(digest "$1")
[ -n "$first" ] && [ "$first" = "$again" ] || { echo "two runs of the same seeds differ: $first, $again"; exit 1; }
