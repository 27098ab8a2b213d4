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

# For --version: from git, or as `git archive` filled it in. Without a .git here, git would report on
# some repository further up.
record_commit() {
  commit=$(grep -so '^[0-9a-f]\{7\}' ops/build/archived-commit)
  if [ -z "$commit" ] && [ -e .git ]; then
    commit=$(git describe --always --dirty --abbrev=7 --exclude='*' 2>/dev/null)
  fi
  [ -z "$commit" ] || [ "$commit" = "$(cat "$1/commit" 2>/dev/null)" ] || echo "$commit" >"$1/commit"
}

made_of=$(sources)
if [ "$made_of" = "$(cat dist/.sources 2>/dev/null)" ]; then
  record_commit dist
  exit 0
fi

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
record_commit "$next"
[ ! -e dist ] || mv dist "$next.old"
mv "$next" dist
