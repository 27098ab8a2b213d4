// Runs a program as the root of new namespaces of every kind, without a route out. Its cgroups are
// below the caller's, whose limits therefore hold. The namespaces' first process reads a pipe from
// the caller, so all processes and mounts end with the caller, even after SIGKILL.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../../support/until.ts'
import { ID_MAP, SANDBOX_ID } from './identity.ts'

export type SandboxOptions = {
  /** The folder of install.sh. */
  readonly tools: string
  /** The program's working folder, which is given to the sandbox's root. */
  readonly home: string
  readonly command: readonly string[]
}

const NAMESPACES = ['--user', '--net', '--mount', '--pid', '--ipc', '--uts', '--cgroup']
/** The weight of six processes. By default the whole sandbox would count as one. */
const CPU_SHARES = 6 * 1024

/** This process's cgroup folders, by controller. Empty with cgroup v2. */
export function ownCgroups(): ReadonlyMap<string, string> {
  const lines = readFileSync('/proc/self/cgroup', 'utf8').matchAll(/^\d+:([^:]+):(.*)$/gm)
  const folder = (controller: string): string =>
    join('/sys/fs/cgroup', controller.replace('name=', ''))
  return new Map(
    [...lines].map(([, controller, path]) => [controller, join(folder(controller), path)]),
  )
}

/** Resolves to the program's exit code once nothing of the sandbox is left. */
export async function runInSandbox(options: SandboxOptions): Promise<number> {
  const cgroups: string[] = []
  try {
    for (const [controller, parent] of ownCgroups()) {
      const cgroup = join(parent, `shardglass-lab-${process.pid}`)
      mkdirSync(cgroup)
      cgroups.push(cgroup)
      configure(cgroup, controller.split(','))
    }
    execFileSync('chown', ['-R', `${SANDBOX_ID}:${SANDBOX_ID}`, options.home, ...cgroups])
    return await runInNamespaces(options, cgroups)
  } finally {
    for (const cgroup of cgroups) {
      const remove = [cgroup, '-depth', '-type', 'd', '-delete']
      await until(`${cgroup} is removed`, () => spawnSync('find', remove).status === 0)
    }
  }
}

function configure(cgroup: string, controllers: readonly string[]): void {
  if (controllers.includes('cpu')) writeFileSync(join(cgroup, 'cpu.shares'), `${CPU_SHARES}`)
  if (!controllers.includes('cpuset')) return
  for (const file of ['cpuset.cpus', 'cpuset.mems'])
    writeFileSync(join(cgroup, file), readFileSync(join(cgroup, '..', file)))
}

async function runInNamespaces(
  { tools, home, command }: SandboxOptions,
  cgroups: readonly string[],
): Promise<number> {
  const folders = ['conda/bin', 'deb/usr/bin', 'deb/usr/sbin'].map(path => join(tools, path))
  const env = { HOME: home, PATH: [...folders, '/usr/sbin', '/usr/bin'].join(':') }
  const script = 'until [ "$1" = -- ]; do echo $$ >"$1/cgroup.procs"; shift; done; shift; exec "$@"'
  const inCgroups = ['-ec', script, 'sh', ...cgroups, '--']
  const unshare = ['unshare', ...NAMESPACES, '--fork', '--kill-child', 'catatonit', 'cat']
  const holder = spawn('sh', [...inCgroups, ...unshare], {
    env,
    detached: true,
    stdio: ['pipe', 'ignore', 'inherit'],
  })
  const ended = once(holder, 'exit')
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => holder.stdin.end())
  try {
    let pid = ''
    await until('the namespaces exist', () => {
      if (holder.exitCode !== null) throw new Error('this machine refuses the namespaces')
      pid = spawnSync('pgrep', ['-P', `${holder.pid}`])
        .stdout.toString()
        .trim()
      return pid !== ''
    })
    for (const map of ['uid_map', 'gid_map']) writeFileSync(`/proc/${pid}/${map}`, ID_MAP)
    const enter = ['nsenter', '--target', pid, ...NAMESPACES, 'env', '--chdir', home, ...command]
    const program = spawn('sh', [...inCgroups, ...enter], {
      env,
      detached: true,
      stdio: ['ignore', 'inherit', 'inherit'],
    })
    const [code] = await once(program, 'exit')
    return code ?? 1
  } finally {
    holder.stdin.end()
    await ended
  }
}
