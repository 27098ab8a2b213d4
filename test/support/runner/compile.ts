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
import { SourceMap } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { type TransformOptions, transform, transformSync, version } from 'esbuild'

export const SOURCE_FOLDERS = ['server', 'ops', 'dashboard', 'docs', 'test']
export const OUTPUT = 'dist.test'
/** As esbuild prints it. Scripts embedded in tests use single quotes and stay as they are. */
const RELATIVE_IMPORT = /\b(from |import |import\()"(\.[^"]+)\.tsx?"/g
const COMPILED_POSITION = /(?:file:\/\/)?\/[^\s()]*\/dist\.test\/([^\s():]+)\.js:(\d+):(\d+)/g

export function compiledPath(file: string): string {
  return join(OUTPUT, file.replace(/\.tsx?$/, '.js'))
}

/** The arguments with which `node` runs a compiled file. */
export function startArguments(file: string): string[] {
  const flags = ['--experimental-vm-modules', '--disable-warning=ExperimentalWarning']
  return [...flags, compiledPath('test/support/runner/start.ts'), compiledPath(file)]
}

/** Points stack traces to the sources. Source maps in every process would slow its start. */
export function withSourcePositions(root: string, output: string): string {
  const maps = new Map<string, SourceMap>()
  return output.replace(COMPILED_POSITION, (position, name, line, column) => {
    const file = [`${name}.ts`, `${name}.tsx`].find(file => existsSync(join(root, file)))
    if (file === undefined) return position
    if (!maps.has(file)) {
      const options = { ...optionsFor(file), sourcemap: true }
      const { map } = transformSync(readFileSync(join(root, file), 'utf8'), options)
      maps.set(file, new SourceMap(JSON.parse(map)))
    }
    const entry = maps.get(file)?.findEntry(line - 1, column - 1)
    if (entry?.originalLine === undefined) return position
    return `${join(root, file)}:${entry.originalLine + 1}:${entry.originalColumn + 1}`
  })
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
  mkdirSync(join(root, OUTPUT, 'cache'), { recursive: true }) // for start.ts
  await Promise.all(files.map(file => compileFile(root, file)))
  const current = new Set(files.map(compiledPath))
  for (const file of filesBelow(root, OUTPUT, /\.js$/)) {
    if (!current.has(file)) rmSync(join(root, file), { force: true })
  }
}

export async function compileFile(root: string, file: string): Promise<void> {
  const source = readFileSync(join(root, file), 'utf8')
  const options = optionsFor(file)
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

/** The output does not depend on where the project is, so planted bugs can use a copy of it. */
function optionsFor(file: string): TransformOptions {
  // Tests look for fixtures and programs relative to their source.
  const moved = `const tail = '/${OUTPUT}/${file.replace(/tsx?$/, 'js')}'; const meta = import.meta
    const source = path => path.slice(0, -tail.length) + '/${file}'
    meta.url = source(meta.url); meta.filename = source(meta.filename)
    meta.dirname = meta.filename.slice(0, -${basename(file).length + 1})`
  return {
    loader: file.endsWith('x') ? 'tsx' : 'ts',
    target: 'node26',
    jsx: 'automatic',
    jsxImportSource: 'hono/jsx',
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
    sourcefile: file,
    banner: file.startsWith('test/') ? `{ ${moved} }` : '',
  }
}
