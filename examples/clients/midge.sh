#!/bin/sh
# A client of the midge agent on this host. Copy this file: it needs curl 7.76, jq and timeout.
#
#   midge.sh members                    prints the live members
#   midge.sh watch                      prints them again after each change
#   midge.sh leader                     prints the name of the leader
#   midge.sh send TEXT                  sends a message to the leader, and prints the answer
#   midge.sh lock NAME COMMAND ARG...   runs a command while it holds a lock
#   midge.sh lead COMMAND ARG...        runs a command while this node leads

api=${MIDGE_API:-/run/midge/default.sock}
# When the command has to end, on the clock of `now`.
end=0

# ask METHOD PATH [OPTION OF CURL...]: sends a request, and prints the answer. With run=exec, curl replaces this shell.
ask() {
    method=$1 path=$2
    shift 2
    ${run-} curl --silent --show-error --fail-with-body --unix-socket "$api" --header 'Accept: application/json' \
        --request "$method" "$@" "http://midge$path"
}

# patiently COMMAND ARG...: repeats a request for a second while curl cannot connect, as when the backlog is full.
patiently() {
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        "$@" && return
        failure=$?
        [ $failure -eq 7 ] && [ -S "$api" ] || return $failure
        sleep 0.1
    done
    return 7
}

# get PATH FILTER: prints what the filter of jq finds in the answer. Fails if the agent refuses the request.
get() {
    answer=$(patiently ask GET "$1" --max-time 10) || { printf '%s\n' "$answer" >&2; return 1; }
    printf '%s\n' "$answer" | jq -r "$2"
}

# read_number KEY: stores the last number with this key in $answer as $number. On a busy machine, jq starts too slowly
# for a lease.
read_number() {
    number=${answer##*\""$1"\":}
    number=${number%%[!0-9]*}
}

members() {
    get '/v1/members?state=alive,suspect' '(.members[] | "\(.name) \(.addr) \(.state)"), ""'
}

# Subscribes to the events, which come through file descriptor 3. Whoever subscribes first, and then asks for the state
# after each event, misses no change.
subscribe() {
    folder=$(mktemp -d) && mkfifo "$folder/events" || exit 1
    curl --silent --no-buffer --dump-header - --unix-socket "$api" --header 'Accept: application/json' \
        http://midge/v1/events >"$folder/events" &
    subscription=$!
    exec 3<"$folder/events"
    rm -r "$folder"
    # The head of the answer ends with a line that has only a carriage return.
    next_line
    while [ ${#line} -gt 1 ]; do next_line; done
}

unsubscribe() {
    kill "$subscription" 2>/dev/null
    exec 3<&-
}

# Waits for the next event. After 5 s without one, $line is empty.
next_line() {
    # shellcheck disable=SC2016 # the inner shell replaces it
    line=$(timeout 10 sh -c 'read -r line && printf "%s." "$line"' <&3) || {
        unsubscribe
        echo 'the agent has ended, or is silent' >&2
        exit 1
    }
    line=${line%.}
}

watch() {
    subscribe
    while members || exit 1; do
        next_line
        while [ -z "$line" ]; do next_line; done
    done
}

leader() {
    get /v1/leader '.name // .leader // .trouble'
}

# The program that answers messages on the leader gets the text. The shell drops null bytes of its answer.
send() {
    answer=$(patiently ask POST /v1/send --max-time 20 --data-raw "$1") || {
        printf '%s\n' "$answer" >&2
        return 1
    }
    printf '%s\n' "$answer"
}

# hold_tag KEY=VALUE SECONDS: gives this node a tag, SECONDS from now, until `drop_tag` or the end of this script. The
# tag has to be escaped as in a URL.
hold_tag() {
    (
        sleep "$2"
        request=
        trap 'kill $request; exit' TERM
        # The tag lasts as long as the connection. If the agent refuses it or restarts, this loop asks again.
        while [ -d /proc/$$ ]; do
            if [ ! -d "/proc/${request:-none}" ]; then
                run='exec' ask POST "/v1/tags?hold=1&set=$1" &
                request=$!
            fi
            sleep 0.5
        done
        kill $request
    ) >/dev/null 2>&1 3<&- &
    tag_holder=$!
}

drop_tag() {
    kill "$tag_holder" 2>/dev/null
}

# Waits until this node leads, then runs a command. Kills it a quarter of a lease (0.25 s by default) before another
# node can lead. Fails if this node can never lead.
lead() {
    # The agent promises that this node leads for 5/8 of a lease. Without another promise, the command is killed after
    # 3/8, a quarter of a lease before another node can lead. An operator may change the lease at any time.
    confirm() {
        answer=$(ask GET /v1/config --max-time "$1") || return
        read_number lease_ms
        lease=$number
        # The promise counts from now on, and `renew` from a little earlier.
        later=$(($(now) - asked))
        answer=$(ask GET "/v1/leader?for=$((lease * 5 / 8))" --max-time "$1") || return
        read_number token
        if is_valid && [ "$number" = "$MIDGE_TOKEN" ]; then echo $((later + lease * 3 / 8)); fi
    }
    is_valid() {
        # The tags come first, and may have the same keys.
        valid=${answer##*'"valid":"'}
        [ "${valid%%\"*}" = yes ]
    }
    # If the leader has no job, the leadership moves to a node with this tag. A job that ends at once must not move it.
    hold_tag leader-job=yes 2
    subscribe
    until has_time; do
        until answer=$(ask GET '/v1/leader?job=1' --max-time 10 2>/dev/null) && is_valid; do
            case $answer in '{"error":'*'"code":"conflict"'*)
                printf '%s\n' "$answer" >&2
                unsubscribe
                drop_tag
                return 1
            esac
            next_line
        done
        MIDGE_TOKEN=$(get /v1/leader .token) && renew 10
        has_time || sleep 0.1
    done
    unsubscribe
    keep "$@"
    status=$?
    drop_tag
    return $status
}

# Waits for a lock, then runs a command. Kills it 1 s before another client can get the lock.
lock() {
    path=/v1/locks/$(jq -nr --arg name "$1" '$name | @uri')
    shift
    folder=$(mktemp -d) || exit 1
    # shellcheck disable=SC2317,SC2329 # `patiently` calls it
    take() {
        # In the background, because a signal has to end the request, too. Otherwise the agent would go on waiting.
        run='exec' ask PUT "$path?wait=3600" --max-time 3610 >"$folder/answer" &
        request=$!
        trap 'kill $request' INT TERM
        wait "$request"
    }
    patiently take
    status=$?
    trap - INT TERM
    answer=$(cat "$folder/answer")
    rm -r "$folder"
    [ $status -eq 0 ] || { printf '%s\n' "$answer" >&2; exit 1; }
    read_number token
    MIDGE_TOKEN=$number
    confirm() {
        if answer=$(ask POST "$path/renew?token=$MIDGE_TOKEN" --max-time "$1"); then
            read_number left_ms
            echo $((${number:-1000} - 1000))
        else
            case $answer in *'"code":"lost"'*) echo -1 ;; esac
        fi
    }
    renew 10
    keep "$@"
    status=$?
    # Without this request, the agent releases the lock after 10 s.
    ask DELETE "$path?token=$MIDGE_TOKEN" --max-time 10 >/dev/null
    return $status
}

# keep COMMAND ARG...: runs a command, and kills it when its time is over, and after SIGINT or SIGTERM. `confirm` prints
# for how many more milliseconds the command may run.
keep() {
    has_time || { echo "this node has lost the lock or the leadership" >&2; return 1; }
    export MIDGE_TOKEN
    # Without `<&3`, the command would have an empty stdin, because it runs in the background.
    exec 3<&0
    # Until `child` is set, $! is the command.
    child=
    trap 'kill -9 ${child:-$!}' INT TERM
    "$@" <&3 3<&- &
    child=$!
    exec 3<&-
    # `kill -0` would fail if the command belongs to another user, as under sudo.
    while [ -d /proc/$child ]; do
        if ! has_time; then
            echo "killed the command: this node has lost the lock or the leadership" >&2
            kill -9 $child
            break
        fi
        sleep "$(seconds $((left / 4)))"
        # This may be two requests, one after the other.
        renew "$(seconds $((left * 3 / 8)))"
    done >/dev/null &
    # A signal ends `wait` before the command has ended.
    until wait $child; status=$?; [ ! -d /proc/$child ]; do :; done
    trap - INT TERM
    return $status
}

# Whether a command may still run. Stores for how many milliseconds in $left.
has_time() {
    left=$((end - $(now)))
    # The clock moves in steps of 10 ms.
    [ $left -gt 10 ]
}

# renew SECONDS: asks the agent for more time, and moves `end` if the agent agrees within SECONDS. If `confirm` prints a
# negative number, the time is over: another client may have the lock already. Any other error changes nothing.
renew() {
    asked=$(now)
    left=$(confirm "$1" 2>/dev/null)
    [ "${left:-0}" -eq 0 ] || end=$((asked + left))
}

seconds() {
    printf '%d.%03d' $(($1 / 1000)) $(($1 % 1000))
}

# Prints milliseconds on a clock that nobody sets.
now() {
    read -r seconds _ </proc/uptime
    echo "${seconds%.*}${seconds#*.}0"
}

show_usage() {
    sed -n '4,9s/^# *//p' "$0"
    exit 1
}

command=${1:-none}
[ $# -eq 0 ] || shift
case $command:$# in
members:0 | watch:0 | leader:0 | send:1) $command "$@" ;;
lead:0 | lock:[01]) show_usage ;;
lead:* | lock:*) $command "$@" ;;
*) show_usage ;;
esac
