# shellcheck shell=bash disable=SC2154 # tests/deploy/fresh.sh sets $root and $suite.
# Set up a three-machine cluster using only the packaged commands.  Each machine has a writable copy of $root, its own
# processes and its own network on a common bridge.  Without systemd, the commands print what to start manually.
#
# Run this in private PID, mount and network namespaces, so that everything it creates is removed on exit.

declare -A first # The first process of each machine.

# FUNCTION, if given, runs more tests while all three machines are up.
three_machines() { # [FUNCTION]
    local all=$root/var/tmp/machines join name
    if ! { mkdir -p "$all" && mount -t tmpfs tmpfs "$all" && ip link add lan up type bridge &&
        machine a 10.99.0.1 && machine b 10.99.0.2 && machine c 10.99.0.3; }; then
        failed "three machines can't be made"
        return
    fi

    with_node a "holdfast cluster create" || return
    join=$(grep -m 1 -o 'holdfast cluster join .*' <<<"$said")
    on a "holdfast cluster serve >/tmp/serve 2>&1 & until grep -qs 'port=[0-9]' /tmp/serve; do sleep 0.1; done"
    with_node b "$join" && with_node c "$join" || return

    for name in a b c; do
        on "$name" "(set -C; echo me >/locks/$name) && ! (set -C; echo me >/locks/a) 2>/dev/null" ||
            { failed "no lock on $name: $(on "$name" 'holdfast status 2>&1')"; return; }
    done
    [ $# = 0 ] || "$1"
    kill -9 "${first[a]}"
    if on c "until (set -C; echo me >/locks/after) 2>/dev/null; do sleep 0.2; done" &&
        on b "! (set -C; echo me >/locks/after) 2>/dev/null && holdfast ls" | grep -q '^after '; then
        passed "three machines by three commands, and two when one is gone"
    else
        failed "two of three machines keep no locks: $(on b 'holdfast status 2>&1')"
    fi
}

# Create a machine without the lock and cluster state of $root.
machine() { # NAME ADDRESS
    local files=$all/$1
    mkdir -p "$files"/{upper,work,root} &&
        mount -t overlay overlay -o "lowerdir=$root,upperdir=$files/upper,workdir=$files/work" "$files/root" &&
        mount --rbind "$root/dev" "$files/root/dev" && rm -rf "$files/root"/{etc,var/lib}/holdfast || return
    printf '%s\n' '127.0.0.1 localhost' '10.99.0.1 a' '10.99.0.2 b' '10.99.0.3 c' >"$files/root/etc/hosts"
    # shellcheck disable=SC2016 # It is for that shell.
    unshare --net --uts --pid --mount --fork --kill-child bash -c 'hostname "$1" && mount -t proc proc "$2/proc" &&
        exec chroot "$2" sh -c "echo >/tmp/up; while :; do sleep 1000 & wait; done"' bash "$1" "$files/root" </dev/null >/dev/null 2>"$files/log" &
    until [ -e "$files/root/tmp/up" ]; do
        kill -0 $! 2>/dev/null || { cat "$files/log"; return 1; }
        sleep 0.05
    done
    first[$1]=$(pgrep -P $!) && ip link add "lan-$1" up master lan type veth peer name eth0 netns "${first[$1]}" &&
        nsenter --net --target "${first[$1]}" sh -c "ip link set lo up && ip link set eth0 up && ip address add $2/24 dev eth0"
}

# Type a command as root of a machine.
on() { # NAME COMMAND
    timeout 60 nsenter --mount --uts --net --pid --root --wd --target "${first[$1]}" \
        env -i HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin sh -c "cd; $2" </dev/null
}

# Run a command that needs a running node, start the node as it instructs, and run it again. $said is its output.
with_node() { # NAME COMMAND
    local node
    said=$(on "$1" "$2 2>&1")
    node=$(grep 'holdfastd --config' <<<"$said") || { failed "$2 on $1: $said"; return 1; }
    # $root may have the log of another node.
    on "$1" "rm -f /var/log/holdfastd.log; $node until grep -qs serving /var/log/holdfastd.log; do sleep 0.1; done"
    said=$(on "$1" "$2 2>&1") || { failed "$2 on $1, again: $said"; return 1; }
}
