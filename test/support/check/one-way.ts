// What the product does in one way only: replacing a file, and telling failures apart. The patterns
// find the usual forms of a second way, not every possible one.

const MESSAGE = String.raw`(?<!codeOf\()(?:[mM]essage|[dD]etail|[rR]eason|[wW]arning|[eE]rror|[cC]ause|\.action)`
const SEARCH = String.raw`\.(?:includes|startsWith|endsWith|indexOf|match|search)\(`
const WORDS = '[A-Za-z]{2} [a-z]{2}'

const BRANCHES = [
  String.raw`${MESSAGE}\)?\??${SEARCH}`,
  String.raw`\.(?:test|exec)\([^)]*${MESSAGE}\b`,
  '(?:message|detail) [!=]== [A-Z]',
  String.raw`(?:${SEARCH}|(?:${MESSAGE}|[tT]ext|[lL]ine) [!=]== )['\x60][^'\x60]*${WORDS}`,
  String.raw`(?:[=(,:!]|return|^) */[^/*>\n ][^/\n]*${WORDS}[^/\n]*/[gimsu]*(?:\.(?:test|exec)|[,\]]|$)`,
].map(source => new RegExp(source))

/** File → why it may match on words. */
const PARSERS: Readonly<Record<string, string>> = {
  'server/base/released-texts.ts': 'the frozen texts of released nodes',
  'server/process/foreign-errors.ts': 'the errors of LMDB, SQLite and V8',
  'server/client/connection/tls-error.ts': "OpenSSL's errors, in the client package",
  'server/http/watch/capacity.ts': "the kernel's table of limits",
  'ops/procedures/keyspaces/etcd-connection.ts': "etcd's errors, which differ only in their texts",
  'ops/machine/local/output.ts': "foreman's output",
  'ops/build/release/runtime.ts': "the first line of Node's licence",
}

/** File → why it may both write and rename. */
const RENAMERS: Readonly<Record<string, string>> = {
  'server/storage/atomic-file.ts': 'the one way',
  'server/storage/log/files.ts': "the log's own protocol, which its tests crash at each step",
  'server/runtime/store-copy/part-file.ts': 'starts the log between the sync and the rename',
}

/** `code` has no comments. */
export function oneWayFindings(path: string, code: string): readonly string[] {
  if (!/^(?:server|ops|dashboard)\//.test(path)) return []
  const writes = /\b(?:writeFile|copyFile|createWriteStream)|'wx?\+?'/.test(code)
  return code.split('\n').flatMap((line, index) => {
    const place = `${path}:${index + 1}`
    if (writes && /\brename(?:Sync)?\(/.test(line) && !(path in RENAMERS))
      return `${place}: writes and renames a file: use server/storage/atomic-file.ts`
    if (BRANCHES.some(branch => branch.test(line)) && !(path in PARSERS))
      return `${place}: branches on the words of a message: give it a code or a field`
    return []
  })
}
