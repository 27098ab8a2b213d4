#!/bin/sh
# Runs a program with the Node flags that all processes of a cluster share: sh ops/node.sh FILE…
# The shell execs Node, so signals reach the program directly.
#
# --v8-pool-size=1: V8's helper threads for garbage collection and compilation. With the default of
#   four, a dozen processes on a few cores wake threads for work that one thread finishes sooner.
# --heap-growing-percent=300: the heap may quadruple between full collections. By default V8 lets a
#   small heap grow by only 8 MB and counts external memory, such as the log's values: a leader
#   under load ran a full collection every 1.5 s, which took a tenth of its CPU time.
# --no-memory-reducer, for shardkv: some seconds after the load ends, V8 would shrink the heap, and
#   with it discard the optimized code of the request path. Each burst would compile it again.

# The nodes of the local cluster start from a code cache, if the build has one (build/bundle.ts).
script=${1%/*}/../scripts/${1##*/}
if [ "${2:-}" = --local ] && [ -f "$script" ]; then
  shift
  set -- "$script" "$@"
fi
case $1 in *start-shardkv.js | *start-host.js) set -- --no-memory-reducer "$@" ;; esac
exec "${NODE:-node}" --v8-pool-size=1 --heap-growing-percent=300 "$@"
