#!/bin/bash
# Fetches the rig's programs into the current folder: bash install.sh PART… This is the only step that
# uses the network. Each part is marked when it is complete, and is then kept for later runs.
set -euo pipefail

# These packages are unpacked and not installed, so that none starts a service.
fetch_deb() {
  mkdir deb
  cd deb
  apt-get download containerd runc containernetworking-plugins catatonit dnsmasq-base etcd-server
  for package in *.deb; do dpkg --extract "$package" .; done
  rm ./*.deb
}

fetch_conda() {
  micromamba create --quiet --yes --prefix "$PWD/conda" --channel conda-forge \
    kubernetes-{server,node,client}=1.34 kubernetes-helm seaweedfs
}

# The image's base is this machine's release of Debian, for which node_modules was compiled.
fetch_base() {
  . /etc/os-release
  mirrors=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' "Codename: $VERSION_CODENAME")
  debootstrap --variant=minbase "$VERSION_CODENAME" base "${mirrors%%$'\n'*}" >/dev/null
  rm -rf base/var/cache/apt base/var/lib/apt base/etc/apt base/usr/share/locale
}

fetch_libatomic() {
  mkdir libatomic
  cd libatomic
  apt-get download libatomic1
}

for part in "$@"; do
  if [ -e "$part.complete" ]; then continue; fi
  echo "fetching $part"
  rm -rf --one-file-system "$part"
  ("fetch_$part")
  touch "$part.complete"
done

if ldd deb/usr/sbin/{dnsmasq,runc} | grep 'not found' >&2; then
  echo 'install the packages of these libraries, such as libnftables1' >&2
  exit 1
fi
