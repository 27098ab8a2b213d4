#!/bin/sh
# Keeps one process of the local cluster alive: sh ops/supervise.sh NAME [COMMAND…]
# Foreman and similar tools stop everything when one process exits, so each Procfile line runs this
# script, which restarts its process with backoff. On TERM, INT or HUP the process gets one TERM,
# and KILL after 4 s; the script then exits with 0. It also exits when its starter is gone.
# A process that hangs is killed by the starter (local/procfile-watchdog.ts).

name=${1:?usage: supervise.sh NAME [COMMAND…]}
shift
folder=$(dirname "$0")
has_welcome=
if [ $# -eq 0 ]; then
  # `npm start`, which sets this variable, prints the login link itself.
  [ "$name" != dashboard ] || [ -n "${SHARDGLASS_LOADING:-}" ] || has_welcome=yes
  case $name in
    sm*) set -- sh "$folder/node.sh" "$folder/../dist/ops/start-shardmaster.js" --local "$name" ;;
    kv*) set -- sh "$folder/node.sh" "$folder/../dist/ops/start-shardkv.js" --local "$name" ;;
    # The archive lowers its own priority once it runs; `nice` lets the nodes start first, too.
    archive) set -- nice -n 10 sh "$folder/node.sh" "$folder/../dist/ops/start-archive.js" --local "$name" ;;
    front) set -- sh "$folder/node.sh" "$folder/../dist/ops/start-front.js" --local "$name" ;;
    dashboard) set -- sh "$folder/node.sh" "$folder/../dist/dashboard/start.js" --local ;;
    prometheus) set -- sh "$folder/node.sh" "$folder/../dist/ops/start-prometheus.js" ;;
    *) echo "$name: no such process of the local cluster" >&2; exit 64 ;;
  esac
fi

parent=$PPID
# The child watches both pids, so it exits even if supervisor and starter are killed together.
SHARDGLASS_SUPERVISOR=$$
SHARDGLASS_STARTER=${SHARDGLASS_STARTER:-$parent}
export SHARDGLASS_SUPERVISOR SHARDGLASS_STARTER
child=
is_stopping=

say() { echo "$name supervisor: $*"; }

# Foreman may signal twice; only the first signal counts.
stop() {
  [ -z "$is_stopping" ] || return 0
  is_stopping=yes
  [ -z "$child" ] || kill -TERM "$child" 2>/dev/null
}
trap stop TERM INT HUP QUIT

parent_now() {
  if [ -r "/proc/$$/stat" ]; then
    read -r _ _ _ found _ <"/proc/$$/stat" && echo "$found"
  else
    ps -o ppid= -p $$ | tr -d ' '
  fi
}

is_alive() {
  [ -d "/proc/$1" ] || ps -p "$1" >/dev/null 2>&1
}

starter_is_gone() {
  [ "$(parent_now)" != "$parent" ] || ! is_alive "$SHARDGLASS_STARTER"
}

# Sleeps for $1 fifths of a second, in short steps, because traps run only between commands.
pause() {
  left=$1
  while [ "$left" -gt 0 ] && [ -z "$is_stopping" ]; do
    sleep 0.2
    left=$((left - 1))
  done
}

# Any signal interrupts `wait`, so poll until the child has exited, and kill it after 4 s.
end_child() {
  left=40
  while [ $left -gt 0 ] && kill -0 "$child" 2>/dev/null; do
    sleep 0.1
    left=$((left - 1))
  done
  if kill -KILL "$child" 2>/dev/null; then say 'killed: it did not exit within 4 s'; fi
  wait "$child" 2>/dev/null
}

# Leave the CPUs to the first groups: `npm start` removes this file once they serve.
case $name in
  kv3* | archive | dashboard | front)
    while [ -e "${SHARDGLASS_LOADING:-}" ] && [ -z "$is_stopping" ] && ! starter_is_gone; do
      sleep 0.3
    done ;;
esac

if [ -n "$has_welcome" ]; then "${NODE:-node}" "$folder/../dist/ops/start-welcome.js" & fi

attempt=0
refusals=0
while [ -z "$is_stopping" ]; do
  started=$(date +%s)
  "$@" &
  child=$!
  [ -z "${SHARDGLASS_HEARTBEAT:-}" ] || echo "shardglass-started $child"
  [ -z "$is_stopping" ] || kill -TERM "$child" 2>/dev/null
  wait "$child"
  code=$?
  if [ -n "$is_stopping" ]; then end_child; break; fi
  child=
  if starter_is_gone; then say 'the parent process is gone'; break; fi
  [ $(($(date +%s) - started)) -lt 10 ] || attempt=0
  if [ $code -eq 78 ]; then # the process refused to start, so a quick retry is pointless
    attempt=9
    refusals=$((refusals + 1))
  else
    refusals=0
  fi
  case $attempt in
    0) fifths=1 delay=0.2 ;;
    1) fifths=3 delay=0.6 ;;
    2) fifths=5 delay=1 ;;
    3) fifths=10 delay=2 ;;
    *) fifths=25 delay=5 ;;
  esac
  if [ $refusals -gt 3 ]; then fifths=150 delay=30; fi
  attempt=$((attempt + 1))
  say "exited with code $code; restarting in $delay s"
  pause $fifths
done
say stopped
exit 0
