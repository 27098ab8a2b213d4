#!/bin/sh
# The command of the installed package: npx shardglass start. Node takes the place of this shell, so
# signals reach it, also as the first process of a container.

usage='usage: shardglass start [--data DIR]   run a local cluster with its data in DIR (default: data)
       shardglass reset [--data DIR]   delete the data of that cluster
       shardglass observe              run Prometheus for it, if installed
       shardglass shardmaster|shardkv|archive|dashboard FLAGS…
                                       run one process of a multi-host cluster; --help lists its flags
The command-line client is shardctl: see shardctl --help'

# npm links this file into node_modules/.bin.
self=$0
while [ -L "$self" ]; do
  link=$(readlink "$self")
  case $link in
    /*) self=$link ;;
    *) self=$(dirname "$self")/$link ;;
  esac
done
ops=$(cd "$(dirname "$self")" && pwd -P) || exit 1

command=${1:-}
[ $# -eq 0 ] || shift
case $command in
  start | reset | observe)
    # The data lies where the command was called, never in node_modules.
    SHARDGLASS_HOME=$PWD
    export SHARDGLASS_HOME
    [ "$command" != observe ] || command=observe/start-prometheus
    exec "${NODE:-node}" "$ops/../dist/ops/$command.js" "$@"
    ;;
  shardmaster | shardkv | archive) exec sh "$ops/node.sh" "$ops/../dist/ops/start-$command.js" "$@" ;;
  dashboard) exec sh "$ops/node.sh" "$ops/../dist/dashboard/start.js" "$@" ;;
  help | --help | -h) echo "$usage" ;;
  --version | -V) exec "${NODE:-node}" "$ops/../dist/ops/shardctl.js" --version ;;
  *)
    echo "$usage" >&2
    exit 2
    ;;
esac
