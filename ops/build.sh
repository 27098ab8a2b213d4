#!/bin/sh
# Compiles and bundles the sources into dist/, unless dist/ is up to date: sh ops/build.sh
# dist/.sources holds a checksum of the sources' contents, not their times, so a change of branch, a
# deleted file and a copied folder are all noticed. The build goes to a new folder that replaces
# dist/ once complete: an interrupted build changes nothing, and deleted sources leave no output.

cd "$(dirname "$0")/.." || exit 1
[ -f tsconfig.build.json ] || exit 0 # an installed package: it came compiled

# The code caches depend on the flags in node.sh.
sources() {
  find server ops dashboard tsconfig*.json package-lock.json -type f \
    \( -name '*.ts' -o -name '*.tsx' -o -name '*.json' -o -name node.sh \) -exec cksum {} + |
    LC_ALL=C sort | cksum
}

# Records the commit for --version, from git or as `git archive` filled it in. Without a .git here,
# git would describe an enclosing repository.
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
$compiler -p tsconfig.build.json --outDir "$next" --noCheck || exit 1 # types: npm run check
node "$next/ops/build/bundle.js" "$next" || exit 1
chmod +x "$next/ops/shardctl.js"
echo "$made_of" >"$next/.sources"
record_commit "$next"
[ ! -e dist ] || mv dist "$next.old"
mv "$next" dist
