// etcd 3.5's own programs, from the folder ETCD_BIN or else the PATH. `.ci/unpack-etcd` gets them.

import { execFile, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { Program } from '../../lab/compare/program.ts'
import { until } from '../until.ts'

export const ETCD = join(process.env.ETCD_BIN ?? '', 'etcd')
export const ETCDCTL = join(process.env.ETCD_BIN ?? '', 'etcdctl')
const ETCDUTL = join(process.env.ETCD_BIN ?? '', 'etcdutl')

const outputOf = async (path, args) => (await promisify(execFile)(path, args)).stdout
export const etcdctl = (url: string, ...args) => outputOf(ETCDCTL, ['--endpoints', url, ...args])
export const etcdutl = (...args) => outputOf(ETCDUTL, args)

/** Release → its program. That of 3.4 is Debian 12's. */
export function etcdReleases(): Record<string, string> {
  const { stdout } = spawnSync('etcd', ['--version'], { encoding: 'utf8' })
  return { '3.5': ETCD, ...(/Version: 3\.4\./.test(stdout) && { '3.4': 'etcd' }) }
}

/** Reports `what` as skipped if etcd 3.5 is missing. */
export function hasEtcd(what: string): boolean {
  const { stdout } = spawnSync(ETCD, ['--version'], { encoding: 'utf8' })
  if (/^etcd Version: 3\.5\./.test(stdout ?? '')) return true
  console.log(`\nSKIPPED: ${what}: etcd 3.5 is not installed (see .ci/unpack-etcd)`)
  return false
}

/** Starts one member, with an empty store or from a snapshot. It also serves clients at `alsoAt`. */
export async function startRealEtcd(
  flags: readonly string[] = [],
  { path = ETCD, alsoAt = [] as readonly string[], snapshot = '', restoreFlags = [] } = {},
) {
  const folder = mkdtempSync(join(tmpdir(), 'etcd-'))
  const [url, peer] = (await freePorts(2)).map(port => `http://127.0.0.1:${port}`)
  const member = ['--data-dir', folder, '--initial-advertise-peer-urls', peer]
  member.push('--initial-cluster', `default=${peer}`)
  if (snapshot !== '') await etcdutl('snapshot', 'restore', snapshot, ...member, ...restoreFlags)
  const program = new Program(path, [
    ...[...member, '--log-level', 'error', '--unsafe-no-fsync'],
    ...['--listen-client-urls', [url, ...alsoAt].join(), '--advertise-client-urls', url],
    ...['--listen-peer-urls', peer, ...flags],
  ])
  const stop = () => program.stop().then(() => rmSync(folder, { recursive: true }))
  const isHealthy = () =>
    fetch(`${url}/health`).then(
      async response => (await response.json()).health === 'true',
      () => false,
    )
  try {
    // `pid` throws with the program's output once that has ended.
    await until('etcd serves', () => program.pid > 0 && isHealthy())
  } catch (error) {
    await stop()
    throw error
  }
  return { url, program, stop, db: join(folder, 'member/snap/db') }
}
