// Compiles the sources and tests file by file into dist.test/, so that a test process starts without
// a TypeScript loader. The folder is as deep as dist/: product code finds its assets and worker
// threads as it does when built. Only files whose content changed are compiled again.

import { createHash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type TransformOptions, transform, version } from 'esbuild'

export const SOURCE_FOLDERS = ['server', 'ops', 'dashboard', 'docs', 'test']
const OUTPUT = 'dist.test'
/** As esbuild prints it. Scripts embedded in tests use single quotes and stay as they are. */
const RELATIVE_IMPORT = /\b(from |import |import\()"(\.[^"]+)\.tsx?"/g

export function compiledPath(file: string): string {
  return join(OUTPUT, file.replace(/\.tsx?$/, '.js'))
}

/** Paths from `root` of the matching files below one of its folders. */
export function filesBelow(root: string, folder: string, pattern: RegExp): string[] {
  if (!existsSync(join(root, folder))) return []
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter(name => pattern.test(name))
    .map(name => join(folder, name))
}

export async function compile(root: string): Promise<void> {
  const files = SOURCE_FOLDERS.flatMap(folder => filesBelow(root, folder, /\.tsx?$/))
  await Promise.all(files.map(file => compileFile(root, file)))
  const current = new Set(files.map(compiledPath))
  for (const file of filesBelow(root, OUTPUT, /\.js$/)) {
    if (!current.has(file)) rmSync(join(root, file), { force: true })
  }
}

export async function compileFile(root: string, file: string): Promise<void> {
  const source = readFileSync(join(root, file), 'utf8')
  const options = optionsFor(root, file)
  const hash = createHash('sha256').update(JSON.stringify([version, options, source]))
  const stamp = `// ${hash.digest('hex')}\n`
  const target = join(root, compiledPath(file))
  if (existsSync(target) && readFileSync(target, 'utf8').endsWith(stamp)) return
  const { code } = await transform(source, options)
  mkdirSync(dirname(target), { recursive: true })
  const draft = `${target}.${process.pid}` // another run may be reading the target
  writeFileSync(draft, code.replace(RELATIVE_IMPORT, '$1"$2.js"') + stamp)
  renameSync(draft, target)
}

function optionsFor(root: string, file: string): TransformOptions {
  const filename = join(root, file)
  // Tests look for fixtures and programs relative to their source.
  const meta = { url: pathToFileURL(filename).href, filename, dirname: dirname(filename) }
  return {
    loader: file.endsWith('x') ? 'tsx' : 'ts',
    target: 'node20',
    jsx: 'automatic',
    jsxImportSource: 'hono/jsx',
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
    sourcefile: filename,
    sourcemap: 'inline',
    sourcesContent: false,
    banner: file.startsWith('test/') ? `Object.assign(import.meta, ${JSON.stringify(meta)});` : '',
  }
}
