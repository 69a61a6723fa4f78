#!/bin/sh
# Runs three agents on loopback, and shows their members and their leader until Ctrl-C. A killed node starts again
# after 15 s.
#
#   examples/three-nodes.sh [MIDGE]     MIDGE: the program (default: midge, from the path)
set -eu

midge=${1:-midge}
back_after_s=15
MIDGE_KEY=$("$midge" keygen)
export MIDGE_KEY
dir=$(mktemp -d "${TMPDIR:-/tmp}/midge-nodes.XXXXXX")

clean_up() {
    trap - EXIT INT TERM HUP
    for node in 1 2 3; do
        [ ! -s "$dir/$node.pid" ] || kill -9 "$(cat "$dir/$node.pid")" 2>/dev/null || :
    done
    wait 2>/dev/null || :
    rm -rf "$dir"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

is_up() { kill -0 "$(cat "$dir/$1.pid")" 2>/dev/null; }

# The addresses contain the process id, so that no other run uses them.
address() { echo "127.$(($$ / 256 % 256)).$(($$ % 256)).$1:16434"; }

start() {
    node=$1
    rm -f "$dir/$node.died"
    "$midge" agent --name "node-$node" --bind "$(address "$node")" --api "$dir/$node.sock" --state-dir "$dir/$node.state" \
        --bootstrap-members "$(address 1),$(address 2),$(address 3)" >"$dir/$node.log" 2>&1 &
    echo $! >"$dir/$node.pid"
    tries=200
    until "$midge" status --api "$dir/$node.sock" >/dev/null 2>&1; do
        tries=$((tries - 1))
        if [ $tries -eq 0 ] || ! is_up "$node"; then
            echo "node-$node did not start:" >&2
            cat "$dir/$node.log" >&2
            exit 1
        fi
        sleep 0.05
    done
}

# Prints one line about a node, and starts it again when it is time.
tend() {
    if is_up "$1"; then
        echo "node-$1  $(address "$1")  up: kill -9 $(cat "$dir/$1.pid")"
        return
    fi
    [ -s "$dir/$1.died" ] || date +%s >"$dir/$1.died"
    left_s=$(($(cat "$dir/$1.died") + back_after_s - $(date +%s)))
    if [ $left_s -gt 0 ]; then
        echo "node-$1  $(address "$1")  down, back in $left_s s"
    else
        start "$1"
        echo "node-$1  $(address "$1")  started again"
    fi
}

# Prints what the first running node knows.
table() {
    for node in 1 2 3; do
        if is_up "$node"; then
            echo "What node-$node sees. To kill a node, run its command below in another terminal. Ctrl-C ends all:"
            "$midge" members --api "$dir/$node.sock" || echo "no answer"
            echo
            leader=$("$midge" leader --api "$dir/$node.sock" | sed -n 's/^name  *//p')
            case $leader in
            "" | -) echo "Nobody leads: $("$midge" leader --api "$dir/$node.sock" |
                sed -n 's/^trouble  *//p')" ;;
            *) echo "$leader leads" ;;
            esac
            return
        fi
    done
    echo "All nodes are down."
}

for node in 1 2 3; do start "$node"; done
while :; do
    table >"$dir/table" 2>&1
    [ ! -t 1 ] || printf '\033[H\033[2J'
    cat "$dir/table"
    echo
    for node in 1 2 3; do tend "$node"; done
    echo
    sleep 0.5
done
