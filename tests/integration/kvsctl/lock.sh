#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# kvsctl lock: there is one holder at a time. The lock is renewed while the command runs, and released afterwards.
# If the lock is lost, the command is stopped in time.
#
#   lock.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
cd "$work"

status_is() { # STATUS COMMAND..
    local rc=0 wanted=$1
    shift
    "$@" >out 2>&1 || rc=$?
    [ "$rc" = "$wanted" ] || fail "$*: exited with $rc, not $wanted: $(cat out)"
}

gone() {
    status_is 3 kvsctl items get jobs "$1"
}

server_start
export KVS_ENDPOINTS=$url
kvsctl tables create jobs >/dev/null

# The command gets its input and KVS_LOCK_VERSION, and kvsctl returns its exit status.
# shellcheck disable=SC2016
echo input | kvsctl lock jobs one -- sh -c 'cat; echo "$KVS_LOCK_VERSION"; exit 42' >out && rc=0 || rc=$?
[ "$rc" = 42 ] || fail "the status of the command is lost: $rc"
grep -qx input out || fail "the command has no input: $(cat out)"
grep -qxE '[0-9]+-[0-9]+' out || fail "the command has no version: $(cat out)"
gone one
for how in table json; do
    status_is 127 kvsctl lock jobs one -o $how -- no-such-command
    grep -q 'cannot be run' out || fail "with -o $how it does not print why: $(cat out)"
done
gone one

# Ten processes at a time, of which only one runs its command.
pids=()
for i in 1 2 3 4 5 6 7 8 9 10; do
    kvsctl lock jobs many -- sh -c "mkdir inside && echo $i >>turns && rmdir inside" 2>>said &
    pids+=($!)
done
wait "${pids[@]}"
[ "$(sort -n turns | uniq | wc -l)" = 10 ] || fail "several commands ran at the same time: $(cat turns said)"

# A client that does not wait is told who holds the lock. The lock exists longer than its time to live, because it
# is renewed.
mkfifo hold
kvsctl lock jobs long --ttl 8s -- sh -c 'cat hold & echo $! >state; wait' >said 2>&1 &
holder=$!
for _ in $(seq 600); do
    [ ! -s state ] || break
    sleep 0.05
done
status_is 6 kvsctl lock jobs long --wait 0s -- true
grep -q "long is locked by .*, process" out || fail "the holder is not named: $(cat out)"
status_is 6 kvsctl lock jobs long --wait 9s -- true
kvsctl items get jobs long >/dev/null || fail "the lock was not renewed"

# The lock is taken away: the command and all processes it has started are stopped, and the next client gets the
# lock.
kvsctl items delete jobs long >/dev/null
wait "$holder" && rc=0 || rc=$?
[ "$rc" = 1 ] || fail "after losing the lock it exits with $rc: $(cat said)"
grep -q "the lock long was lost" said || fail "it does not report that the lock was lost: $(cat said)"
! kill -0 "$(cat state)" 2>/dev/null || fail "processes started by the command are still running"
status_is 0 kvsctl lock jobs long --wait 0s -- true

# However kvsctl ends, so does the work of its command, even if that ignores SIGTERM.
work_runs() { grep -qs '^State:.[^Z]' "/proc/$(cat state)/status"; }
for how in HUP KILL guard; do
    rm state
    ignore="trap '' TERM"
    [ $how != HUP ] || ignore=: # kvsctl lives on, and lets the command take its time
    # shellcheck disable=SC2016
    kvsctl lock jobs $how --ttl 3s -- sh -c "$ignore"'; sleep 600 & echo $PPID >guard; echo $! >state; wait' >said 2>&1 &
    holder=$!
    until [ -s state ]; do sleep 0.05; done
    if [ $how = guard ]; then kill -KILL "$(cat guard)"; else kill -$how "$holder"; fi
    wait "$holder" 2>/dev/null || true
    for _ in $(seq 600); do
        work_runs || break
        sleep 0.05
    done
    ! work_runs || fail "after $how, the work of the command still runs"
done

# SIGTERM reaches every process, also those whose parents it is ending at that moment.
# shellcheck disable=SC2016
echo 'echo $$ >>chain; [ $1 = 0 ] || sh link.sh $(($1 - 1)) & exec sleep 600' >link.sh
chain_runs() { sed 's|.*|/proc/&/status|' chain | xargs grep -qs '^State:.[^Z]'; }
for _ in $(seq 10); do
    : >chain
    kvsctl lock jobs chain -- sh link.sh 49 >said 2>&1 &
    holder=$!
    until [ "$(wc -l <chain)" = 50 ]; do sleep 0.05; done
    kill -TERM "$holder"
    for _ in $(seq 600); do
        chain_runs || break
        sleep 0.05
    done
    if chain_runs; then
        kill -KILL "$holder"
        fail "SIGTERM did not reach all processes of the command"
    fi
    wait "$holder" || true
done

# SIGTERM ends a paused process, and one whose first thread has left.
echo 'import ctypes, os, threading, time
def work():
    while "zombie" not in open("/proc/self/status").read():
        time.sleep(0.01)
    print(os.getpid(), flush=True)
    time.sleep(600)
threading.Thread(target=work).start()
ctypes.CDLL(None).pthread_exit(0)' >headless.py
threads_run() { grep -qs '^State:.[^Z]' "/proc/$(cat state)"/task/*/status; }
# shellcheck disable=SC2016
for work in 'python3 headless.py >state; true' 'sleep 600 & kill -STOP $!; echo $! >state; wait'; do
    rm state
    kvsctl lock jobs odd -- sh -c "$work" >said 2>&1 &
    holder=$!
    until [ -s state ]; do sleep 0.05; done
    kill -TERM "$holder"
    for _ in $(seq 600); do
        threads_run || break
        sleep 0.05
    done
    if threads_run; then
        kill -KILL "$(cat state)"
        fail "SIGTERM did not end: $work"
    fi
    wait "$holder" || true
done

# The command leaves a process behind: it ends before the lock is released.
# shellcheck disable=SC2016
status_is 7 kvsctl lock jobs left -- sh -c 'sleep 600 & echo $! >state; exit 7'
! work_runs || fail "a process that the command has left behind still runs"

[ "$(kvsctl lock jobs alone -- ls -l /proc/self/fd | grep -c socket:)" = "$(find /proc/self/fd -lname 'socket:*' | wc -l)" ] ||
    fail "the command inherits sockets of kvsctl"

# Under cron or systemd, a paused process in the caller's group must not get SIGHUP when the command ends.
# shellcheck disable=SC2016
status_is 0 setsid -w bash -c 'sleep 600 & kill -STOP $!; kvsctl lock jobs beside -- sleep 0.3
    grep -q "^State:.T" /proc/$!/status; rc=$?; kill -KILL $!; exit $rc'

# The server is down: the command is stopped before another client could get the lock.
rm state
kvsctl lock jobs last --ttl 3s --timeout 3s -- sh -c 'echo held >state; exec sleep 600' >said 2>&1 &
holder=$!
for _ in $(seq 600); do
    [ ! -e state ] || break
    sleep 0.05
done
server_kill
wait "$holder" && rc=0 || rc=$?
[ "$rc" = 1 ] || fail "without a server it exits with $rc: $(cat said)"
grep -q 'no server renewed the lock last in time' said || fail "it does not print why it stopped: $(cat said)"
