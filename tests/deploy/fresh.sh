# shellcheck shell=bash disable=SC2154 # fresh_main sets $suite and $root.
# Library for tests that run commands on fresh Debian systems.  A test script sources it from the checkout, defines
# these functions and calls fresh_main:
#
#   why_not    print why the test cannot run here, or nothing
#   prepare    set up the new system at $root
#   inside     run the test with `try` and the functions below, in private namespaces, with the new system at $root
#
# mmdebstrap builds a minimal Debian from this machine's package mirror.  The commands run in a copy of it, in a chroot
# with private mount and PID namespaces. build-debian/ caches the systems and packages for a week.  HOLDFAST_TEST_KEEP=1
# keeps build-debian/SUITE.kept.

PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
# The checkout may belong to another user than root.
export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=safe.directory GIT_CONFIG_VALUE_0='*'
# shellcheck source=packaging/rootfs.sh
. packaging/rootfs.sh

limit_s=1200 # For one command; a busy machine is slow to install packages.

passed() { printf 'passed   %s: %s (%d s)\n' "$suite" "$1" $((SECONDS - began)); began=$SECONDS; }
failed() { printf 'failed   %s: %s\n' "$suite" "$1"; began=$SECONDS; }
skipped() { printf 'skipped  %s: %s\n' "$suite" "$1"; }

# --- Functions that run inside the namespaces.

# The environment after `su`: an ordinary user's PATH, and a locale that is not installed.
typed_env=() # What else is set.
typed() { # USER COMMAND
    timeout "$limit_s" chroot --userspec="$1" "$root" env -i HOME=/home/new TERM=dumb LANG=de_DE.UTF-8 "${typed_env[@]}" \
        PATH=/usr/local/bin:/usr/bin:/bin:/usr/local/games:/usr/games bash -c "cd ~/holdfast || exit; $2"
}

# Check the command's exit status, and that its standard error has only the expected patterns.
try() { # WHAT USER STATUS COMMAND [PATTERN...]
    local what=$1 user=$2 status=$3 command=$4 got=0 p
    shift 4
    typed "$user" "$command" >"$root/tmp/out" 2>"$root/tmp/err" </dev/null || got=$?
    [ "$got" = "$status" ] || { explain "$what: '$command' ended with $got, not $status"; return 1; }
    for p; do grep -qE -- "$p" "$root/tmp/out" "$root/tmp/err" || { explain "$what: '$command' does not say '$p'"; return 1; }; done
    [ "$status" != 0 ] || [ ! -s "$root/tmp/err" ] || { explain "$what: '$command' worked and complains"; return 1; }
    passed "$what"
}
explain() { failed "$1"; tail -n 40 "$root/tmp/out" "$root/tmp/err"; }

# Print the requested number of free loopback ports.
free_ports() { python3 tests/e2e/lib/ports.py "$1"; }

# Wait up to 10 s for the end of a process.
wait_for_end() { # PID
    for _ in $(seq 100); do [ ! -d "/proc/$1" ] || sleep 0.1; done
}

# Check that Holdfast is gone and that everything else matches the list $root/var/tmp/packages.
nothing_left() { # PATTERN: what may be gone of that list
    local left
    left=$(
        chroot "$root" /var/tmp/list | diff "$root/var/tmp/packages" - | grep '^[<>]' | grep -vxE "< ($1)"
        # By Debian convention users are not removed, because they may still own files.
        grep -rIl --exclude={passwd,group,shadow,gshadow}{,-} holdfast "$root/etc"
        grep holdfast /proc/mounts | grep -F " $root/"
        pgrep -a holdfast
    )
    if [ -z "$left" ]; then passed "nothing is left"; else failed "this differs from before (>: left behind):"; head -n 40 <<<"$left"; fi
}

# --- Outside.

# Print the directory in which an earlier build left the packages of this commit.  Fails if there is none.
built_packages() { # SUITE
    local commit directory=$rootfs_cache/$1.builder/build
    commit=$(git describe --always --dirty --abbrev=7 --exclude='*' 2>/dev/null) && [[ $commit != *-dirty ]] &&
        ls "$directory"/holdfastd_*".g$commit~"*.deb >/dev/null 2>&1 && echo "$directory"
}

# A minimal Debian with a new user, at $root.
fresh_system() { # URI
    [ "$suite" != busybox ] || { busybox_system; return; } # The calling script defines it.
    rootfs_new "$suite" "$1" "$root" || return
    # List all files except those that package tools, these tests or other programs routinely write.
    cat >"$root/var/tmp/list" <<'END'
#!/bin/sh
find / -xdev \( -path /home -o -path /root -o -path /tmp -o -path /var/tmp -o -path /var/cache -o -path /var/lib/apt \
    -o -path /proc -o -path /sys -o -path /dev -o -path /run -o -name __pycache__ \) -prune -o -print | sort
END
    chmod 755 "$root/var/tmp/list"
    chroot "$root" useradd --create-home new && mkdir "$root/home/new/holdfast" && prepare && chroot "$root" chown -R new: /home/new
}

fresh_one() { # SUITE [ARGUMENT...]
    local suite=$1 root=$rootfs_cache/$1.$$ uri why began=$SECONDS
    shift
    command -v mmdebstrap >/dev/null || { failed "mmdebstrap not found; run: tools/deps deploy"; return 1; }
    why=$(rootfs_why_not)
    [ -n "$why" ] || why=$(why_not)
    [ -n "$why" ] || [ "$suite" = busybox ] || uri=$(rootfs_mirror "$suite") || why=$uri
    [ -z "$why" ] || { skipped "$why"; return; }
    if fresh_system "${uri:-}" 2>&1; then
        [ $# -gt 0 ] || passed "a fresh system"
        rootfs_unshare "$0" --inside "$suite" "$root" "$@" && return
        [ $# -gt 0 ] || failed "ended half-way"
    else
        failed "a fresh system could not be made"
    fi
    return 1
}

fresh_end() {
    local suite
    jobs -p | xargs -r kill 2>/dev/null
    wait
    for suite in "${suites[@]}"; do
        [ "${HOLDFAST_TEST_KEEP:-}" != 1 ] || { rootfs_remove "$rootfs_cache/$suite.kept" && mv "$rootfs_cache/$suite.$$" "$rootfs_cache/$suite.kept"; }
        rootfs_remove "$rootfs_cache/$suite.$$" "$rootfs_cache/$suite.$$.tar"
    done
    rm -rf "$fresh_out"
}

fresh_begin() { # SUITE...
    suites=("$@")
    rootfs_remove_old
    fresh_out=$(mktemp -d)
    trap fresh_end EXIT
    trap 'exit 143' TERM INT
}

# Run the test on these releases at the same time.  Ends with a line "N passed, N failed, N skipped".
fresh_main() { # SUITE... | --inside SUITE ROOT [ARGUMENT...]
    local job suite root began
    if [ "${1:-}" = --inside ]; then
        suite=$2 root=$3 began=$SECONDS
        rootfs_mount "$suite" "$root" || exit
        shift 3
        inside "$@"
        exit
    fi
    fresh_begin "$@"
    for suite; do fresh_one "$suite" >"$fresh_out/$suite" 2>&1 & done
    for job in $(jobs -p); do wait "$job"; done
    for suite; do cat "$fresh_out/$suite"; done
    count() { cat "$fresh_out"/* | grep -c "^$1  *[a-z]*: "; }
    echo "$(count passed) passed, $(count failed) failed, $(count skipped) skipped"
    [ "$(count failed)" = 0 ]
}
