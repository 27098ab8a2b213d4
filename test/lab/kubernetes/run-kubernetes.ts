// Builds the image, and drills the Helm chart on a real Kubernetes under a writing client. Fails if
// a call does, or if a write is lost. With --replace-etcd, Shardglass is instead that Kubernetes's
// store. Kubernetes runs in a sandbox that ends with this program.
//
// Never start its kubelet by hand: as root it changes kernel settings of the whole machine.

import { execFileSync, spawnSync } from 'node:child_process'
import {
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { build } from 'esbuild'
import { nodeLicense } from '../../../ops/build/release/runtime.ts'
import { lockFolder } from '../../../server/node/identity-lock.ts'
import { version } from '../../../server/process/version.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { flagsOf } from '../usage.ts'
import { STEPS } from './drill/steps.ts'
import { ownCgroups, runInSandbox } from './rig/sandbox.ts'

const NAMES = Object.keys(STEPS)
const PROGRAMS = ['buildah', 'debootstrap', 'micromamba', 'ip', 'iptables', 'openssl', 'pgrep']
const FOLDER = join(tmpdir(), 'shardglass-kubernetes')
/** Marks the folder as this tool's, since the tool deletes files there. */
const MARK = 'shardglass-lab'
const USAGE = `npm run lab -- kubernetes [flags]

  --steps LIST   of ${NAMES.join(', ')} (all)
                 The installation always runs. Without certificate, the pods issue their own
  --folder DIR   keeps the programs, images and logs; all users must reach it (${FOLDER})
  --same-image   use the image of the last run
  --replace-etcd instead, move Kubernetes from etcd to a keyspace, disturb it, and restore it;
                 needs no debootstrap

Needs Debian 12, root, user namespaces, cgroup v1, 6 GB of disk, and:
${PROGRAMS.join(', ')}`

const { values } = flagsOf(USAGE, {
  options: {
    steps: { type: 'string', default: NAMES.join() },
    folder: { type: 'string', default: FOLDER },
    'same-image': { type: 'boolean', default: false },
    'replace-etcd': { type: 'boolean', default: false },
  },
})
const chosen = values.steps.split(',')
const isStore = values['replace-etcd']
const tools = resolve(values.folder)
const home = join(tools, 'run')

function obstacle(): string | null {
  const unknown = chosen.find(name => !NAMES.includes(name))
  if (unknown !== undefined) return `unknown step "${unknown}"`
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'not root on Linux'
  if (!ownCgroups().has('memory')) return 'this machine has no cgroup v1'
  const needed = PROGRAMS.filter(name => !isStore || name !== 'debootstrap')
  const missing = needed.filter(name => spawnSync('which', [name]).status !== 0)
  if (missing.length > 0) return `not installed: ${missing.join(', ')}`
  if (/\s/.test(tools)) return '--folder has a space in its path'
  if (values['same-image'] && !existsSync(join(tools, 'shardglass.tar'))) return 'no earlier image'
  mkdirSync(tools, { recursive: true })
  const { uid, mode } = lstatSync(tools)
  if (uid !== 0 || (mode & 0o777) !== 0o755) return `${tools} must be root's, with mode 755`
  const files = readdirSync(tools)
  return files.length === 0 || files.includes(MARK) ? null : `${tools} has other files`
}

function runScript(name: string, ...args: readonly string[]): void {
  execFileSync('bash', [join(import.meta.dirname, 'rig', name), ...args], {
    cwd: tools,
    stdio: 'inherit',
  })
}

/** The sandbox's root may be unable to read the checkout or Node, so it gets copies. */
async function prepareHome(program: string): Promise<void> {
  rmSync(home, { recursive: true, force: true })
  mkdirSync(home)
  copyFileSync(process.execPath, join(home, 'node'))
  await build({
    entryPoints: [join(import.meta.dirname, program)],
    outfile: join(home, 'drill.mjs'),
    bundle: true,
    format: 'esm',
    platform: 'node',
  })
}

/** Each resolves to the arguments of its program in the sandbox. */
async function prepareChart(): Promise<readonly string[]> {
  runScript('install.sh', 'deb', 'conda', 'base', 'libatomic')
  writeFileSync(join(tools, 'node.LICENSE'), nodeLicense())
  if (!values['same-image']) runScript('images.sh', ROOT, process.execPath)
  await prepareHome('drill/start.ts')
  const chart = join(ROOT, 'ops/helm/shardglass')
  execFileSync(join(tools, 'conda/bin/helm'), ['package', chart], { cwd: home, stdio: 'pipe' })
  renameSync(join(home, `shardglass-${version}.tgz`), join(home, 'chart.tgz'))
  return [tools, ...NAMES.filter(name => chosen.includes(name))]
}

async function prepareStore(): Promise<readonly string[]> {
  runScript('install.sh', 'deb', 'conda')
  runScript('images.sh')
  await prepareHome('store/start.ts')
  const copy = ['dist/ops/container/write-image-files.js', join(home, 'package')]
  execFileSync(process.execPath, copy, { cwd: ROOT, stdio: 'inherit' })
  return [tools]
}

process.umask(0o022)
const problem = obstacle() ?? ((await lockFolder(tools)) === null ? `${tools} is in use` : null)
if (problem !== null) {
  console.error(`${problem}\n\n${USAGE}`)
  process.exit(2)
}
writeFileSync(join(tools, MARK), '')
const command = ['./node', 'drill.mjs', ...(await (isStore ? prepareStore() : prepareChart()))]
const code = await runInSandbox({ tools, home, command })
for (const name of readdirSync(home))
  if (name !== 'log') rmSync(join(home, name), { recursive: true })
console.log(`${code === 0 ? 'passed' : 'FAILED'}; the logs are in ${join(home, 'log')}`)
process.exit(code)
