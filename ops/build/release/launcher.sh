#!/bin/sh
# bin/shardglass and bin/shardctl of a release, which run with that release's own Node.
# All links are resolved here, so a process and its children keep their release when a link moves on
# to the next one.

# A unit or a cron job may have only the release on its PATH, and the scripts need the usual tools.
export PATH="${PATH:+$PATH:}/usr/bin:/bin"
self=$(readlink -f -- "$0") || exit 1
release=${self%/bin/*}
export LD_LIBRARY_PATH="${LD_LIBRARY_PATH:+$LD_LIBRARY_PATH:}$release/runtime/lib"
if [ "${self##*/}" = shardctl ]; then
  exec "$release/runtime/node" "$release/dist/ops/shardctl.js" "$@"
fi
# The scripts in ops/ start this Node. npm sets the variable too, so a value is not kept.
export NODE="$release/runtime/node"
exec /bin/sh "$release/ops/shardglass.sh" "$@"
