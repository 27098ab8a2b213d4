#!/bin/bash
# Builds the project's Dockerfile and Kubernetes's pause image into the current folder, without a
# registry: bash images.sh CHECKOUT NODE. The checkout's node_modules stands in for `npm ci`.
# The folder has Node's licence as node.LICENSE.
# Without arguments it builds only the pause image.
set -euo pipefail

if [ "${1:-}" != --isolated ]; then exec unshare --net --mount bash "$0" --isolated "$@"; fi
# buildah keeps state in these folders, whatever its flags say.
for folder in /run /var/cache /var/lib; do mount -t tmpfs tmpfs $folder; done
buildah() { command buildah --root "$PWD/layers" --runroot /run/layers --storage-driver overlay "$@"; }

save() {
  rm -f "$1.tar"
  buildah push --quiet "$1" "docker-archive:$1.tar:localhost/$1:drill"
  chmod 644 "$1.tar"
  buildah rmi "$1" >/dev/null
}

build_pause() {
  buildah from --quiet --name pause scratch
  buildah copy --quiet pause deb/usr/bin/catatonit /catatonit
  buildah config --entrypoint '["/catatonit", "-P"]' pause
  buildah commit --quiet --rm pause pause
}

build_bases() {
  buildah from --quiet --name base scratch
  buildah copy --quiet base base /
  buildah config --env PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin base
  buildah commit --quiet --rm base base

  buildah from --quiet --pull-never --name dependencies localhost/base
  buildah copy --quiet dependencies "$node" /usr/local/bin/node
  buildah copy --quiet dependencies node.LICENSE /usr/local/LICENSE
  buildah copy --quiet dependencies "$checkout/node_modules" /source/node_modules
  buildah copy --quiet dependencies "$(dirname "$(realpath "$(command -v npm)")")/.." /opt/npm
  buildah run --isolation chroot dependencies ln -s /opt/npm/bin/npm-cli.js /usr/local/bin/npm
  # The official image of Node has this package too.
  buildah run --isolation chroot --volume "$PWD/libatomic:/debs" dependencies sh -c 'dpkg -i /debs/*'
  buildah commit --quiet --rm dependencies dependencies
}

build_pause >/dev/null
save pause
if [ $# = 1 ]; then exit; fi

checkout=$2 node=$3
inputs=$(cat "$checkout/package-lock.json" "$node" "$0" | cksum)
if [ "$inputs" != "$(cat layers/inputs 2>/dev/null)" ]; then
  rm -rf layers
  build_bases >/dev/null
  echo "$inputs" >layers/inputs
fi

dockerfile=$checkout/ops/container/Dockerfile
buildah build --quiet --isolation chroot --pull-never --tag shardglass \
  --file "$dockerfile" --ignorefile "$dockerfile.dockerignore" \
  --build-arg BASE_IMAGE=localhost/base --build-arg DEPENDENCIES=localhost/dependencies "$checkout"
save shardglass
