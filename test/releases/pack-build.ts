// Writes test/releases/COMMIT/build.tar.br: compiles that commit, and packs what its programs and its
// client library load. Its Python and Go packages go into packages.tar.br. Needs the git history.
// Run: node --import tsx test/releases/pack-build.ts COMMIT

import { execFileSync } from 'node:child_process'
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { build } from 'esbuild'
import { pack } from '../support/releases/packed.ts'
import { RELEASES, releaseFile } from '../support/releases/releases.ts'

const ROOT = resolve(import.meta.dirname, '../..')
/** Programs, threads, the client library and the bundler, below `dist/`. */
const ENTRY_POINT =
  /(\/start[^/]*|-thread|lmdb.writer|^ops\/(shardctl|reset|deploy|(build\/)?bundle|build\/cached-script|build\/library\/\w+|dev\/testing)|client\/clerk)\.js$/
const BENCHMARK = /^ops\/(load|compare)\//
/** What the programs read beside their code. */
const BESIDE = ['package.json', 'ops/node.sh', 'ops/RUNBOOK.md', 'dashboard/assets']
/** What `shardglass init` copies into a deployment's folder, in the releases that have it. */
const FOR_INIT = ['ops/alerts.yml', 'ops/recording.yml', 'ops/alertmanager.yml', 'grafana']
/** What starts a machine's processes, in the releases with an agent. */
const FOR_AGENT = ['ops/shardglass.sh', 'ops/supervise.sh']
/** The Python and Go packages with their tests, in the releases that have them. */
const PACKAGES = 'ops/clients'
/** The bundler of those releases needs these files. No test reads them, so they are packed empty. */
const DECLARATIONS = ['dist/server/client/clerk.d.ts', 'dist/ops/dev/testing.d.ts']

const release = RELEASES.find(commit => commit === process.argv[2])
if (release === undefined) throw new Error(`name a release: ${RELEASES.join(' or ')}`)
const file = releaseFile(release, 'build')
const folder = mkdtempSync(join(tmpdir(), 'release-'))
try {
  const tar = join(folder, 'sources.tar')
  execFileSync('git', ['archive', '-o', tar, release], { cwd: ROOT })
  execFileSync('tar', ['-xf', tar, '-C', folder])
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  const compiler = join(ROOT, 'node_modules/.bin/tsc')
  const flags = ['-p', 'tsconfig.build.json', '--removeComments', '--noCheck']
  execFileSync(compiler, flags, { cwd: folder, stdio: 'inherit' })
  const forInit = existsSync(join(folder, 'ops/deploy.ts')) ? FOR_INIT : []
  const hasAgent = existsSync(join(folder, 'ops/agent'))
  if (hasAgent) for (const name of DECLARATIONS) writeFileSync(join(folder, name), '')
  const forAgent = hasAgent ? [...FOR_AGENT, ...DECLARATIONS] : []
  pack(file, folder, [...BESIDE, ...forInit, ...forAgent, ...(await loadedFiles(folder))])
  console.log(`${file}: ${statSync(file).size} bytes`)
  if (existsSync(join(folder, PACKAGES)))
    pack(releaseFile(release, 'packages'), join(folder, PACKAGES), ['go', 'python'])
} finally {
  rmSync(folder, { recursive: true, force: true })
}

/** The programs, and all that they import of the release itself. */
async function loadedFiles(absWorkingDir: string): Promise<readonly string[]> {
  const entryPoints = readdirSync(join(absWorkingDir, 'dist'), {
    recursive: true,
    encoding: 'utf8',
  })
    .filter(name => ENTRY_POINT.test(name) && !BENCHMARK.test(name))
    .map(name => `dist/${name}`)
  const { metafile } = await build({
    ...{ absWorkingDir, entryPoints },
    ...{ bundle: true, platform: 'node', format: 'esm', packages: 'external' },
    ...{ outdir: 'unused', write: false, metafile: true },
  })
  return Object.keys(metafile.inputs)
}
