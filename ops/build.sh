#!/bin/sh
# Compiles the sources into dist/, and bundles the programs there, unless it was made of the very same
# sources: sh ops/build.sh
# What dist/ was made of stands in dist/.sources, by content, not by time: a change of branch, a
# deleted file and a copied folder are all noticed. The new build takes the place of the old one when
# it is whole, so an interrupted one changes nothing, and nothing is left of deleted sources.

cd "$(dirname "$0")/.." || exit 1
[ -f tsconfig.build.json ] || exit 0 # an installed package: it came compiled

sources() {
  find server ops dashboard tsconfig*.json package-lock.json -type f \
    \( -name '*.ts' -o -name '*.tsx' -o -name '*.json' \) -exec cksum {} + | LC_ALL=C sort | cksum
}

made_of=$(sources)
[ "$made_of" != "$(cat dist/.sources 2>/dev/null)" ] || exit 0

compiler=node_modules/.bin/tsc
if [ ! -x $compiler ]; then
  echo 'the compiler is not installed: run npm ci (without --omit=dev) and build before you omit it' >&2
  exit 1
fi
next=dist.$$
trap 'rm -rf "$next" "$next.old"' EXIT
trap 'exit 1' HUP INT TERM
$compiler -p tsconfig.build.json --outDir "$next" || exit 1
node "$next/ops/build/bundle.js" "$next" || exit 1
chmod +x "$next/ops/shardctl.js"
echo "$made_of" >"$next/.sources"
[ ! -e dist ] || mv dist "$next.old"
mv "$next" dist
