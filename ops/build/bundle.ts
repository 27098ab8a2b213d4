// Puts each program of the build into one file, with what it shares with others in a few more beside it:
// a dozen processes that start at once on a few cores otherwise spend most of their time finding and
// reading 400 files each. Packages are taken in too, but for those that are native or bring files along.
// Run by ops/build.sh: node DIST/ops/build/bundle.js DIST

import { readFile } from 'node:fs/promises'
import { relative, resolve } from 'node:path'
import { type BuildOptions, build, type Plugin } from 'esbuild'
import { withStableShapes } from './stable-shapes.ts'

/** Programs and threads. Their names stay. */
const PROGRAMS = [
  'ops/start-shardmaster',
  'ops/start-shardkv',
  'ops/start-archive',
  'ops/start',
  'ops/start-welcome',
  'ops/reset',
  'ops/deploy',
  'ops/observe/start-prometheus',
  'ops/shardctl',
  'ops/archive/reader-thread',
  'ops/archive/writer-thread',
  'server/storage/lmdb/writer',
  'dashboard/start',
]
const TAKEN_IN = [
  '@hono/node-server',
  '@opentelemetry/api',
  'commander',
  'hono',
  'prom-client',
  'sorted-btree',
  'zod',
]

/** Packages that are not taken in stay imports. */
const packages: Plugin = {
  name: 'packages',
  setup: ({ onResolve }) => {
    onResolve({ filter: /^[^./]/ }, ({ path, kind }) => {
      const isTakenIn = TAKEN_IN.some(name => path === name || path.startsWith(`${name}/`))
      return kind === 'entry-point' || isTakenIn ? null : { path, external: true }
    })
  },
}

/** Our own. One that looks for files from its own place finds them from the folder of the bundles, too. */
function modules(dist: string): Plugin {
  return {
    name: 'modules',
    setup: ({ onLoad }) => {
      onLoad({ filter: /\.js$/ }, async ({ path }) => {
        const place = relative(dist, path)
        if (place.startsWith('..')) return null
        const text = withStableShapes(await readFile(path, 'utf8'))
        const itself = `new URL(${JSON.stringify(`../${place}`)}, import.meta.url).href`
        return { contents: text.replaceAll('import.meta.url', itself) }
      })
    },
  }
}

const dist = resolve(process.argv[2] ?? 'dist')
const common = {
  outbase: dist,
  outdir: dist,
  allowOverwrite: true,
  bundle: true,
  format: 'esm',
  platform: 'node',
  target: 'node20',
  sourcemap: true,
  logLevel: 'warning',
  plugins: [packages, modules(dist)],
} satisfies BuildOptions

await build({
  ...common,
  entryPoints: PROGRAMS.map(program => resolve(dist, `${program}.js`)),
  splitting: true,
  chunkNames: 'shared/[name]-[hash]',
  // Packages in the older format ask for Node's modules by `require`.
  banner: {
    js: `import { createRequire as $from } from 'node:module'; const require = $from(import.meta.url)`,
  },
})
// The library runs on other runtimes, too: nothing of the programs is in it.
await build({ ...common, entryPoints: [resolve(dist, 'server/client/clerk.js')] })
