// Runs a compiled file as `node FILE ARGS` would, but starts it in about half the time:
//   node --experimental-vm-modules start.js FILE ARGS
// Node resolves, reads and compiles each of a test's hundreds of modules anew in every process.
// This loader reads them synchronously and keeps V8's code cache on disk. They remain ES modules and
// are evaluated in the same order. Node itself loads the other packages, before the first of them.

import { createHash } from 'node:crypto'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import nodeModule from 'node:module'
import { dirname, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { type Module, SourceTextModule, SyntheticModule } from 'node:vm'

/** In compiled tests `import.meta.url` names the source. */
const COMPILED = new URL('../../../', pathToFileURL(process.argv[1] ?? '')).href
const CACHE = fileURLToPath(`${COMPILED}cache/`)
/** Packages that consist of many ES modules. */
const CACHED_PACKAGE = /\/node_modules\/(zod|hono|@hono\/node-server)\//
/** While a bug is planted. Its copy of the sources has no dist/, and so no built library. */
const SUBSTITUTES = new Map([
  ['uvu', `${COMPILED}test/mutants/hasty-uvu.js`],
  ['shardglass', `${COMPILED}server/client/clerk.js`],
])
const isCatcher = process.env.CATCHING_TEST !== undefined

const modules = new Map<string, Module | Promise<Module>>()
const urls = new Map<string, string>()
/** Each copies the current exports of a module that Node has loaded. */
const refreshers: (() => void)[] = []
/** Two graphs that share a module cannot be linked at the same time. */
let linking: Promise<unknown> = Promise.resolve()

function urlOf(specifier: string, parent: string): string {
  const substitute = isCatcher ? SUBSTITUTES.get(specifier) : undefined
  if (substitute !== undefined && substitute !== parent) return substitute
  const name = specifier[0] === '.' ? `${dirname(parent)}/${specifier}` : specifier
  const url =
    urls.get(name) ?? (name === specifier ? import.meta.resolve(name) : new URL(name).href)
  urls.set(name, url)
  return url
}

function isCached(url: string): boolean {
  return url.startsWith(COMPILED) || CACHED_PACKAGE.test(url)
}

function moduleAt(url: string): Module | Promise<Module> {
  const module = modules.get(url) ?? (isCached(url) ? compiled(url) : loadedByNode(url))
  modules.set(url, module)
  return module
}

async function importModule(url: string): Promise<object> {
  if (!isCached(url)) return import(url)
  const module = await moduleAt(url)
  const linked = linking.then(async () => {
    if (module.status !== 'unlinked') return
    await module.link((specifier, parent) => moduleAt(urlOf(specifier, parent.identifier)))
  })
  linking = linked.catch(() => {})
  await linked
  await module.evaluate()
  return module.namespace
}

async function loadedByNode(url: string): Promise<Module> {
  const exports = await import(url)
  const names = Object.keys(exports)
  const refresh = (): void => {
    for (const name of names) module.setExport(name, exports[name])
  }
  const module = new SyntheticModule(names, () => {
    refreshers.push(refresh)
    refresh()
  })
  return module
}

function compiled(url: string): Module {
  const filename = fileURLToPath(url)
  const source = readFileSync(filename, 'utf8')
  const options = {
    identifier: url,
    importModuleDynamically: (specifier: string) => importModule(urlOf(specifier, url)),
    initializeImportMeta: (meta: ImportMeta) => {
      const resolve = (specifier: string): string => urlOf(specifier, url)
      Object.assign(meta, { url, filename, dirname: dirname(filename), resolve })
    },
  }
  // Code from the cache has lost its link to `importModuleDynamically`.
  if (source.includes('import(')) return new SourceTextModule(source, options)
  // Named by content: V8 checks only the length of the source.
  const path = CACHE + createHash('sha1').update(source).digest('hex')
  try {
    return new SourceTextModule(source, { ...options, cachedData: readFileSync(path) })
  } catch {
    // no entry yet, or one of another version of V8
  }
  const module = new SourceTextModule(source, options)
  const draft = `${path}.${process.pid}` // another test may be reading the entry
  writeFileSync(draft, module.createCachedData())
  renameSync(draft, path)
  return module
}

// Tests that replace a function of Node's call this, to make it reach named imports.
const { syncBuiltinESMExports } = nodeModule
nodeModule.syncBuiltinESMExports = () => {
  syncBuiltinESMExports()
  for (const refresh of refreshers) refresh()
}
syncBuiltinESMExports()

process.on('exit', () => {
  const { user, system } = process.cpuUsage()
  console.log(`CPU: ${(user + system) / 1e6}`)
})

// Through this loader: `node --import` would turn on the assertions of a second copy of the core.
for (const name of ['strict', 'jitter', 'aws-isolation']) {
  const url = `${COMPILED}test/support/${name}.js`
  if (existsSync(new URL(url))) await importModule(url)
}

const main = resolve(process.argv[2] ?? '')
process.argv.splice(1, 2, main)
await importModule(pathToFileURL(main).href)
