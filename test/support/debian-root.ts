// A bare Debian in a temporary folder, with processes, mounts and a network of its own. Needs root.
// All mounts are in that namespace, so none is left, and none is below the folder that is removed.

import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'

const PATH = '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
const ISOLATED = ['--mount', '--pid', '--fork', '--kill-child']
const COMMAND_MS_MAX = 240_000
/** The namespace's first process. Its end, when its input closes, ends all others. */
const INIT = `set -e
  mount -t proc proc "$0/proc"
  ip link set lo up
  for address; do ip address add "$address/32" dev lo; done
  echo ready
  cat`

export class DebianRoot {
  readonly folder = mkdtempSync(join(tmpdir(), 'debian-'))
  readonly path = join(this.folder, 'root')
  private init: ChildProcess | null = null

  /** Installs this machine's release from apt's source for it. `addresses` are added to the loopback. */
  async start(addresses: readonly string[]): Promise<void> {
    const codename = /^VERSION_CODENAME=(\w+)/m.exec(readFileSync('/etc/os-release', 'utf8'))[1]
    const query = ['--format', '$(REPO_URI)', 'Origin: Debian', `Codename: ${codename}`]
    const [source] = `${execFileSync('apt-get', ['indextargets', ...query])}`.split('\n')
    if (source === '') throw new Error('apt knows no source of Debian: run apt-get update')
    const debootstrap = ['debootstrap', '--variant=minbase', codename, this.path, source]
    await output('unshare', [...ISOLATED, '--mount-proc', ...debootstrap])
    const args = [...ISOLATED, '--net', 'sh', '-c', INIT, this.path, ...addresses]
    this.init = spawn('unshare', args, { stdio: ['pipe', 'pipe', 'inherit'] })
    await once(this.init.stdout, 'data', { signal: AbortSignal.timeout(COMMAND_MS_MAX) })
  }

  /** Runs a script in the root, with an empty environment. Rejects if one of its commands fails. */
  sh(script: string, user = 'root'): Promise<string> {
    return this.beside(...this.entering(user), 'sh', '-ec', script)
  }

  /** Runs a program of this machine, with the root's processes, mounts and network. */
  beside(...command: readonly string[]): Promise<string> {
    const spaces = `/proc/${this.init.pid}/ns`
    const args = [
      `--mount=${spaces}/mnt`,
      `--net=${spaces}/net`,
      `--pid=${spaces}/pid_for_children`,
    ]
    return output('nsenter', [...args, ...command])
  }

  /** Uses this machine's network. */
  async installFromDebian(name: string): Promise<void> {
    const script = `apt-get update && apt-get install --yes --no-install-recommends ${name}`
    await output('unshare', [...ISOLATED, ...this.entering('root'), 'sh', '-ec', script])
  }

  async remove(): Promise<void> {
    if (this.init?.exitCode === null) {
      this.init.stdin.end()
      await once(this.init, 'exit')
    }
    if (readFileSync('/proc/self/mounts', 'utf8').includes(this.folder))
      throw new Error(`something is still mounted below ${this.folder}`)
    rmSync(this.folder, { recursive: true })
  }

  private entering(user: string): readonly string[] {
    const variables = [`PATH=${PATH}`, 'DEBIAN_FRONTEND=noninteractive']
    return ['chroot', `--userspec=${user}`, this.path, '/usr/bin/env', '-i', ...variables]
  }
}

async function output(program: string, args: readonly string[]): Promise<string> {
  try {
    const limits = { timeout: COMMAND_MS_MAX, maxBuffer: 2 ** 26 }
    return (await promisify(execFile)(program, args, limits)).stdout
  } catch (error) {
    throw new Error(`${error.message}${error.stdout}`, { cause: error })
  }
}
