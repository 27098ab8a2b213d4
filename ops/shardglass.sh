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
       shardglass adopt --out DIR      write the secret of a deployment from shardglass init, for serve
       shardglass refound --join A,B,C start empty shardmasters after all have lost their data
       shardglass check-scale --keep A,B,C --secret-file FILE
                                       fail unless all other machines are retired; the Helm chart runs it
       shardglass shardmaster|shardkv|archive|dashboard|front FLAGS…
                                       run one process of a multi-host cluster; --help lists its flags
For deployments from init, which get no new features:
       shardglass init --machines A,B,C --out DIR
                                       write certificates, secrets and settings for several machines
       shardglass run DIR/A            run one of those machines
       shardglass add|replace|remove   change the machines in DIR; --help lists the flags
       shardglass refresh --out DIR    update the addresses in DIR/admin from the cluster
       shardglass convert --out DIR    give agents to the machines of release 0.3.0
       shardglass renew --out DIR      renew the certificates, or replace the CA or the peer token
       shardglass evict --out DIR      lock out a stolen machine; --help lists the flags
       shardglass rebuild-admin        make a lost DIR/admin again; --help lists the flags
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

# systemd starts a process in its machine's folder, and misreads `export` and trailing comments in .env.
# Read the file again, unless `shardglass run` has applied it.
read_machine_env() {
  [ -z "${SHARDGLASS_ENV_APPLIED:-}" ] && [ -r .env ] && [ -f Procfile ] && [ -f systemd/shardglass.target ] || return 0
  exports=$("${NODE:-node}" "$ops/../dist/ops/deploy.js" env) || exit
  eval "$exports"
}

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
  dev)
    # Node parses these certificates at its start, and this cluster uses no TLS.
    unset NODE_EXTRA_CA_CERTS
    exec "${NODE:-node}" "$ops/../dist/ops/start-dev.js" "$@"
    ;;
  secret | adopt | serve | check-scale | init | run | add | replace | remove | refresh | convert | renew | evict | refound | rebuild-admin)
    exec "${NODE:-node}" "$ops/../dist/ops/deploy.js" "$command" "$@"
    ;;
  supervise) # for the Procfiles that init writes
    name=${1:?usage: shardglass supervise NAME COMMAND FLAGS…}
    shift
    exec sh "$ops/supervise.sh" "$name" sh "$ops/shardglass.sh" "$@"
    ;;
  shardmaster | shardkv | archive | front)
    read_machine_env
    exec sh "$ops/node.sh" "$ops/../dist/ops/start-$command.js" "$@"
    ;;
  dashboard)
    read_machine_env
    exec sh "$ops/node.sh" "$ops/../dist/dashboard/start.js" "$@"
    ;;
  help | --help | -h) echo "$usage" ;;
  --version | -V) exec "${NODE:-node}" "$ops/../dist/ops/shardctl.js" --version ;;
  *)
    echo "$usage" >&2
    exit 2
    ;;
esac
