// Runs a program from V8's code cache, with every function compiled. Node's own compile cache
// (`module.enableCompileCache`) saves far less, and nothing in the first start.
// bundle.ts writes this file as dist/scripts/NAME.js, beside the program in NAME.bundle, and runs it
// with --write-code-cache. V8 ignores a cache of another version or other flags, and compiles.

import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { setFlagsFromString } from 'node:v8'
import { Script } from 'node:vm'

const filename = fileURLToPath(import.meta.url).replace(/\.js$/, '.bundle')
const source = `(function (require, $url) {${readFileSync(filename, 'utf8')}\n})`

if (process.argv[2] === '--write-code-cache') {
  // V8 would leave each function uncompiled until its first call. The cache records the flags, so
  // they are restored before it is made.
  setFlagsFromString('--no-lazy')
  const script = new Script(source, { filename })
  setFlagsFromString('--lazy')
  writeFileSync(`${filename}.cache`, script.createCachedData())
} else {
  const script = new Script(source, { filename, cachedData: readFileSync(`${filename}.cache`) })
  script.runInThisContext()(createRequire(import.meta.url), import.meta.url)
}
