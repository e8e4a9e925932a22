#!/bin/sh
# Hold a lease while processing the lines of standard input.
# Usage: sh lease.sh PATH SECONDS NOTE
path=$1 seconds=$2 note=$3

# set -C makes the redirection use O_EXCL.
if ! (set -C; printf '%s\n' "$note" "renew ${seconds}s" >"$path"); then
    sed -n 's/^owner=/held by /p' "$path" || exit 1
    exit 75
fi
while read -r item; do
    echo renew >"$path" || exit 79
    printf 'processed %s\n' "$item"
done
rm "$path" || exit 79
