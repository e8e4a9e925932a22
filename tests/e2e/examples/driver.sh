#!/bin/sh
# Runs docs/examples/hold.sh as a service. tests/e2e/lib/example_table.py describes the protocol.
rounds=$(seq "$2")
for _ in $(seq "$1"); do
    for _ in $rounds; do
        (. "${0%/*}/hold.sh") || echo error
    done &
done
wait
echo idle
read -r _
