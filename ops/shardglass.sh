#!/bin/sh
# The `shardglass` command of the installed package. The shell execs Node, so signals reach the
# program, even as the first process of a container.

usage='usage: shardglass start [--data DIR]   run a local cluster with its data in DIR (default: data)
       shardglass start --machines 4   run one that heals itself, as on four machines
       shardglass dev [--json]         run a disposable cluster in one process, for development and tests
       shardglass reset [--data DIR]   delete the data of that cluster
       shardglass observe              run Prometheus for it, if installed
       shardglass secret --out DIR     write the secret of a new cluster, or rotate it
       shardglass serve --join A,B,C --data DIR --secret-file FILE
                                       run a machine, the same on each; then run shardctl create
       shardglass adopt --out DIR      write the secret of a deployment from init, for serve
       shardglass refound --join A,B,C start empty shardmasters after all have lost their data
       shardglass check-scale --keep A,B,C --secret-file FILE
                                       fail unless all other machines are retired; the Helm chart runs it
       shardglass shardmaster|shardkv|archive|dashboard|front FLAGS…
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
    [ "$command" != observe ] || command=start-prometheus
    exec "${NODE:-node}" "$ops/../dist/ops/$command.js" "$@"
    ;;
  dev)
    exec "${NODE:-node}" "$ops/../dist/ops/start-dev.js" "$@"
    ;;
  serve)
    exec sh "$ops/node.sh" "$ops/../dist/ops/deploy.js" serve "$@"
    ;;
  secret | adopt | check-scale | refound)
    exec "${NODE:-node}" "$ops/../dist/ops/deploy.js" "$command" "$@"
    ;;
  init | run | add | replace | remove | refresh | convert | renew | evict | rebuild-admin | supervise)
    echo "shardglass $command: this command ended with release 0.6.0: use shardglass serve, after shardglass adopt --out DIR for a deployment from init (docs/operate/deploy.md#adopt-a-deployment-from-init)" >&2
    exit 78
    ;;
  shardmaster | shardkv | archive | front)
    exec sh "$ops/node.sh" "$ops/../dist/ops/start-$command.js" "$@"
    ;;
  dashboard)
    exec sh "$ops/node.sh" "$ops/../dist/dashboard/start.js" "$@"
    ;;
  help | --help | -h) echo "$usage" ;;
  --version | -V) exec "${NODE:-node}" "$ops/../dist/ops/shardctl.js" --version ;;
  *)
    echo "$usage" >&2
    exit 2
    ;;
esac
