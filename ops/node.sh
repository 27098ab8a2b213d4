#!/bin/sh
# Runs a program with the Node flags that all processes of a cluster share: sh ops/node.sh FILE…
# The shell execs Node, so signals reach the program directly.
#
# --v8-pool-size=1: V8's helper threads for garbage collection and compilation. With the default of
#   four, a dozen processes on a few cores wake threads for work that one thread finishes sooner.
# --heap-growing-percent=300: the heap may quadruple between full collections. By default V8 lets a
#   small heap grow by only 8 MB and counts external memory, such as the log's values: a leader
#   under load ran a full collection every 1.5 s, which took a tenth of its CPU time.
# --memory-reducer-delay-ms, for the processes that work for each request: after this time without a
#   full collection, V8 shrinks the heap of a quiet process, in small steps. That discards the
#   optimized code, so with the default of 8 s each burst would compile it again.
#
# glibc's allocator would keep freed memory in an arena for each thread. Its thresholds stay dynamic:
# fixed low ones return more memory, but make each large value cost page faults.
export MALLOC_ARENA_MAX="${MALLOC_ARENA_MAX:-2}"

# The nodes of the local cluster start from a code cache, if the build has one (build/bundle.ts).
script=${1%/*}/../scripts/${1##*/}
if [ "${2:-}" = --local ] && [ -f "$script" ]; then
  shift
  set -- "$script" "$@"
fi
case $1 in
  *start-shardkv.js | *start-host.js | *start-front.js | *start-archive.js)
    set -- --memory-reducer-delay-ms=30000 "$@"
    ;;
esac
exec "${NODE:-node}" --v8-pool-size=1 --heap-growing-percent=300 "$@"
