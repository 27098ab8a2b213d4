#!/bin/sh
# Runs shardctl inside a machine's container, against that machine, whether or not it is ready:
#   kubectl exec -i kv-0 -- shardadmin status <admin.token
# The token is the first line of standard input, which keeps it out of the pod's files and out of
# the command lines that Kubernetes logs.

[ -t 0 ] || read -r token
if [ -z "${token:-}" ]; then
  echo 'shardadmin: give the token on standard input: kubectl exec -i POD -- shardadmin COMMAND <admin.token' >&2
  exit 2
fi
export SHARDGLASS_TOKEN="$token"
host=${SHARDGLASS_HOST:-$(uname -n)}
case $host in [!\[]*:* | :*) host="[$host]" ;; esac # an IPv6 address
export SHARDGLASS_SHARDMASTERS="https://$host:$((${SHARDGLASS_BASE_PORT:-4100} + 100))"
export SHARDGLASS_TLS_CA="${SHARDGLASS_DATA:?must name the folder of shardglass serve}/tls/ca.crt"
exec shardctl "$@"
