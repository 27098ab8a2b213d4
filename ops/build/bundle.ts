// Bundles each program into one file plus a few shared chunks. Otherwise a dozen processes that
// start at once on a few cores spend most of their time resolving and reading 400 files each.
// Dependencies are bundled too, unless they are native or need files of their own.
// Run by ops/build.sh: node DIST/ops/build/bundle.js DIST

import { execFileSync } from 'node:child_process'
import { copyFile, readFile, realpath, writeFile } from 'node:fs/promises'
import { relative, resolve } from 'node:path'
import { type BuildOptions, build, type Metafile, type Plugin } from 'esbuild'
import './node-version.ts'

/** The entry points of programs and threads. Each bundle replaces its entry file. */
const PROGRAMS = [
  'ops/start-shardmaster',
  'ops/start-shardkv',
  'ops/start-host',
  'ops/start-archive',
  'ops/start-front',
  'ops/start-backup',
  'ops/start',
  'ops/start-dev',
  'ops/start-welcome',
  'ops/reset',
  'ops/deploy',
  'ops/start-prometheus',
  'ops/shardctl',
  'ops/archive/reader-thread',
  'ops/archive/writer-thread',
  'server/storage/lmdb/writer',
  'dashboard/start',
]
/** The programs that `npm start` runs a dozen times, in ops/. */
const NODES = ['start-shardmaster', 'start-shardkv']
const BUNDLED_PACKAGES = [
  '@aws',
  '@aws-sdk',
  '@exodus/bytes',
  '@hono/node-server',
  '@smithy',
  'commander',
  'diff',
  'hono',
  'marked',
  'prom-client',
  'sorted-btree',
  'zod',
]

/** An esbuild plugin that leaves all packages external except BUNDLED_PACKAGES. */
const packages: Plugin = {
  name: 'packages',
  setup: ({ onResolve }) => {
    onResolve({ filter: /^[^./]/ }, ({ path, kind }) => {
      const isBundled = BUNDLED_PACKAGES.some(name => path === name || path.startsWith(`${name}/`))
      return kind === 'entry-point' || isBundled ? null : { path, external: true }
    })
  },
}

/**
 * Transforms our own modules. `import.meta.url` is rewritten to the module's original location, so
 * that relative paths still resolve from a bundle.
 */
async function transformed(dist: string, path: string): Promise<string> {
  const text = await readFile(path, 'utf8')
  const originalUrl = `new URL(${JSON.stringify(`../${relative(dist, path)}`)}, import.meta.url).href`
  return text.replaceAll('import.meta.url', originalUrl)
}

/** An esbuild plugin that loads each module transformed, and then passes it through `edit`. */
function modules(dist: string, edit = (text: string): string => text): Plugin {
  return {
    name: 'modules',
    setup: ({ onLoad }) => {
      onLoad({ filter: /\.js$/ }, async ({ path }) => {
        if (relative(dist, path).startsWith('..')) return null // a package's
        return { contents: edit(await transformed(dist, path)) }
      })
    },
  }
}

/** A script cannot await its program's run, and its store's thread is the script beside it. */
function forScript(text: string): string {
  return text
    .replace('\nawait runProcess(', '\nvoid runProcess(')
    .replace(/new URL\('writer\.js', .*?\.href\)/, `new URL('writer.js', import.meta.url)`)
}

/**
 * Writes the nodes once more, into dist/scripts/, each as one script with a code cache
 * (cached-script.ts). They then start with 30 % less CPU time. ops/node.sh runs them for the local
 * cluster. A cache fits only the Node that made it, so the package has none of this.
 */
async function buildScripts(): Promise<void> {
  const outdir = resolve(dist, 'scripts')
  const entry = (path: string, out: string) => ({ in: resolve(dist, `${path}.js`), out })
  const script = {
    ...common,
    ...COMMON_JS,
    outdir,
    sourcemap: false,
    logOverride: { 'empty-import-meta': 'silent' },
    plugins: [packages, modules(dist, forScript)],
  } satisfies BuildOptions
  await build({
    ...script,
    entryPoints: NODES.map(name => entry(`ops/${name}`, name)),
    outExtension: { '.js': '.bundle' },
    inject: [NODE_CHECK],
    banner: { js: `'use strict';` },
  })
  const runners = NODES.map(name => entry('ops/build/cached-script', name))
  await build({ ...script, entryPoints: runners, plugins: [] })
  await build({ ...script, entryPoints: [entry('server/storage/lmdb/writer', 'writer')] })
  await writeFile(resolve(outdir, 'package.json'), '{ "type": "commonjs" }\n')
  for (const name of NODES) {
    const args = [
      resolve(dist, '../ops/node.sh'),
      resolve(outdir, `${name}.js`),
      '--write-code-cache',
    ]
    execFileSync('sh', args, { env: { ...process.env, NODE: process.execPath } })
  }
}

/** An esbuild plugin that gives the client library the timers of `folder` in place of Node's. */
function realTimers(folder: string): Plugin {
  return {
    name: 'real-timers',
    setup: ({ onResolve }) => {
      onResolve({ filter: /^node:timers(\/promises)?$/ }, ({ path, resolveDir }) => {
        const file = path === 'node:timers' ? 'globals.js' : 'sleep.js'
        return resolveDir === folder ? null : { path: resolve(folder, file) }
      })
    },
  }
}

/** Records the folders of the packages that the programs contain, for a release's bill of materials. */
async function recordPackages({ outputs }: Metafile): Promise<void> {
  const folders = Object.values(outputs)
    .flatMap(({ inputs }) => Object.keys(inputs))
    .flatMap(path => /(?:node_modules\/(?:@[^/]+\/)?[^/]+\/)+/.exec(path)?.[0] ?? [])
  await writeFile(resolve(dist, 'bundled-packages.json'), JSON.stringify([...new Set(folders)]))
}

const COMMON_JS = {
  format: 'cjs',
  define: { 'import.meta.url': '$url' },
  banner: { js: `'use strict'; const $url = require('node:url').pathToFileURL(__filename).href;` },
} satisfies BuildOptions

const dist = resolve(process.argv[2] ?? 'dist')
const NODE_CHECK = resolve(dist, 'ops/build/node-version.js')
const common = {
  // Bundles name their inputs relative to this folder, whose own name differs in each build.
  absWorkingDir: dist,
  outbase: dist,
  outdir: dist,
  allowOverwrite: true,
  bundle: true,
  format: 'esm',
  platform: 'node',
  target: 'node26',
  sourcemap: true,
  // V8 keeps the source text in memory. Lines stay short, since Node prints that of an uncaught error.
  minifyWhitespace: true,
  lineLimit: 400,
  logLevel: 'warning',
  plugins: [packages, modules(dist)],
} satisfies BuildOptions

await buildScripts() // first, since the next step replaces the entry files
const { metafile } = await build({
  ...common,
  metafile: true,
  entryPoints: PROGRAMS.map(program => resolve(dist, `${program}.js`)),
  splitting: true,
  inject: [NODE_CHECK],
  chunkNames: 'shared/[name]-[hash]',
  // Bundled CommonJS packages load Node's modules with `require`. The global `Buffer` is a getter,
  // which costs as much as a small copy.
  define: { Buffer: '$Buffer' },
  banner: {
    js: `import { Buffer as $Buffer } from 'node:buffer'; import { createRequire as $from } from 'node:module'; const require = $from(import.meta.url)`,
  },
})
await recordPackages(metafile)
// The SDK is bundled and not installed, so its licence has to come along.
const sdkLicense = resolve(dist, '../node_modules/@aws-sdk/client-s3/LICENSE')
await copyFile(sdkLicense, resolve(dist, 'LICENSE.aws-sdk'))
// The library also runs on other runtimes, so it shares no chunk with the programs.
const library = await realpath(resolve(dist, 'ops/build/library'))
await build({
  ...common,
  minifyWhitespace: false,
  lineLimit: 0,
  entryPoints: [resolve(dist, 'server/client/clerk.js')],
  inject: [resolve(library, 'globals.js')],
  plugins: [realTimers(library), ...common.plugins],
})
// `shardglass/testing` is also CommonJS, which Jest needs by default.
const testing = resolve(dist, 'ops/machine/dev/testing')
await build({
  entryPoints: [`${testing}.js`],
  outfile: `${testing}.cjs`,
  platform: 'node',
  ...COMMON_JS,
})
await copyFile(`${testing}.d.ts`, `${testing}.d.cts`)
