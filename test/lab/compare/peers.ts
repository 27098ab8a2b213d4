// The systems that Shardglass is compared with, each as its makers ship it: etcd, Redis, and what the
// platform reaches by itself: a web server that does nothing, and a log that does only what it must.

import { mkdirSync, mkdtempSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { ETCD } from '../../support/etcd/real-etcd.ts'
import { loopbackCertificate, tlsFiles } from '../../support/network/tls-files.ts'
import { eventually } from '../chaos/command.ts'
import { labProgram } from '../launcher.ts'
import { Program } from './program.ts'
import { removed, type System } from './system.ts'

const READY_MS = 30_000
const ETCD_QUOTA_BYTES = 8 * 2 ** 30
const ETCD_LEASE_SECONDS = 86_400

/** `extra`: what differs between the kinds. */
class Peer implements System {
  readonly token = null
  readonly clientUrls: readonly string[]
  private readonly programs: readonly Program[]
  private readonly folder: string
  private readonly leader: () => Promise<string | null>

  constructor(
    programs: readonly Program[],
    urls: readonly string[],
    options: { readonly folder: string; readonly leader: () => Promise<string | null> },
  ) {
    this.programs = programs
    this.clientUrls = urls
    this.folder = options.folder
    this.leader = options.leader
  }

  get pids(): readonly number[] {
    return this.programs.map(({ pid }) => pid)
  }

  get nodeUrls(): readonly string[] {
    return this.clientUrls
  }

  async leaderUrl(): Promise<string> {
    let found: string | null = null
    await eventually(async () => {
      found = await this.leader()
      return found !== null
    }, READY_MS)
    if (found !== null) return found
    const said = this.programs.map(({ output }) => output.slice(-500)).join('\n')
    await this.stop()
    throw new Error(`no leader: ${said}`)
  }

  stop(): Promise<void> {
    return removed(this.programs, this.folder)
  }
}

/** Three members with the defaults of the package, but for a quota that a long run does not reach. */
export async function startEtcd(parent: string, { hasTls = false } = {}): Promise<System> {
  const folder = mkdtempSync(join(parent, 'etcd-'))
  const ports = await freePorts(6)
  const names = [0, 1, 2]
  const tls = hasTls ? etcdTls(folder) : null
  const scheme = hasTls ? 'https' : 'http'
  const clientUrl = (id: number): string => `${scheme}://127.0.0.1:${ports[id]}`
  const peerUrl = (id: number): string => `${scheme}://127.0.0.1:${ports[3 + id]}`
  const cluster = names.map(id => `m${id}=${peerUrl(id)}`).join(',')
  const programs = names.map(id => {
    const urls = ['--listen-client-urls', clientUrl(id), '--advertise-client-urls', clientUrl(id)]
    const peers = ['--listen-peer-urls', peerUrl(id), '--initial-advertise-peer-urls', peerUrl(id)]
    const first = ['--initial-cluster', cluster, '--initial-cluster-state', 'new']
    const own = ['--name', `m${id}`, '--data-dir', join(folder, `m${id}`), '--log-level', 'error']
    const quota = ['--quota-backend-bytes', String(ETCD_QUOTA_BYTES)]
    return new Program(ETCD, [
      ...own,
      // The default logger of etcd 3.4 ignores the level.
      ...['--logger', 'zap'],
      ...urls,
      ...peers,
      ...first,
      ...quota,
      ...(tls?.flags ?? []),
    ])
  })
  const urls = names.map(clientUrl)
  const etcd = new Peer(programs, urls, { folder, leader: () => etcdLeader(urls, tls?.ca) })
  if (tls !== null) return Object.assign(etcd, { caFile: tls.caFile })
  // For the puts with a TTL of load.lua.
  const body = JSON.stringify({ ID: 1, TTL: ETCD_LEASE_SECONDS })
  const granted = await fetch(`${await etcd.leaderUrl()}/v3/lease/grant`, { method: 'POST', body })
  if (granted.ok) return etcd
  await etcd.stop()
  throw new Error(`etcd grants no lease: ${await granted.text()}`)
}

/** As in a deployment of ours, peers show a certificate and clients do not. */
function etcdTls(folder: string) {
  const ca = createCa()
  const { tlsCert, tlsKey, tlsCa } = tlsFiles(folder, loopbackCertificate(ca), ca.cert).options
  const flags = [
    ...['--cert-file', tlsCert, '--key-file', tlsKey],
    ...['--peer-cert-file', tlsCert, '--peer-key-file', tlsKey],
    ...['--peer-trusted-ca-file', tlsCa, '--peer-client-cert-auth'],
  ]
  return { flags, ca: ca.cert, caFile: tlsCa }
}

async function etcdLeader(urls: readonly string[], ca?: string): Promise<string | null> {
  const connections = new Connections({ perNode: 1, ...(ca && { tls: { ca } }) })
  const headers = { 'content-type': 'application/json' }
  const request = { method: 'POST', path: '/v3/maintenance/status', headers, body: '{}' } as const
  try {
    for (const url of urls) {
      const answer = await connections.exchange(url, request, { timeoutMs: 1_000 })
      if (answer.type !== 'answer' || answer.status !== 200) continue
      const { leader, header } = JSON.parse(answer.body.toString())
      if (leader !== undefined && leader === header?.member_id) return url
    }
    return null
  } finally {
    await connections.close()
  }
}

/** How many elections have been won since the start of an etcd with TLS. */
export async function etcdElections({ nodeUrls, caFile }: System): Promise<number> {
  const connections = new Connections({ perNode: 1, tls: { ca: readFileSync(caFile, 'utf8') } })
  const request = { method: 'GET', path: '/metrics', headers: {} } as const
  const answers = await Promise.all(
    nodeUrls.map(url => connections.exchange(url, request, { timeoutMs: READY_MS })),
  )
  await connections.close()
  const changes = /^etcd_server_leader_changes_seen_total (\d+)/m
  return Math.max(...answers.map(({ body }) => Number(changes.exec(String(body))?.[1])))
}

/** One and two replicas of it, each syncing its file before it answers. */
export async function startRedis(parent: string): Promise<System> {
  const folder = mkdtempSync(join(parent, 'redis-'))
  const ports = await freePorts(3)
  const programs = ports.map((port, id) => {
    const dir = join(folder, `r${id}`)
    mkdirSync(dir)
    const durable = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', '']
    const place = ['--port', String(port), '--bind', '127.0.0.1', '--dir', dir]
    const follows = id === 0 ? [] : ['--replicaof', `127.0.0.1 ${ports[0]}`]
    return new Program('redis-server', [...place, ...durable, ...follows])
  })
  const url = `http://127.0.0.1:${ports[0]}`
  const leader = async (): Promise<string | null> =>
    (await redisSays(ports[0] ?? 0, 'INFO replication')).includes('connected_slaves:2') ? url : null
  return new Peer(programs, [url], { folder, leader })
}

function redisSays(port: number, command: string): Promise<string> {
  return new Promise(resolve => {
    const socket = connect({ port, host: '127.0.0.1' }, () => socket.write(`${command}\r\n`))
    const end = (text: string): void => {
      socket.destroy()
      resolve(text)
    }
    socket.once('data', chunk => end(chunk.toString()))
    socket.once('error', () => end(''))
  })
}

/** A leader and two followers (bare-log.ts). */
export async function startBareLog(parent: string): Promise<System> {
  const folder = mkdtempSync(join(parent, 'bare-log-'))
  const ports = (await freePorts(3)).map(String)
  const [leaderPort = '', ...followerPorts] = ports
  const start = (port: string, more: readonly string[] = []): Program => {
    const args = [port, join(folder, port), ...more]
    return new Program(process.execPath, [...labProgram('compare/start-bare-log.ts'), ...args])
  }
  const followers = followerPorts.map(port => start(port))
  await eventually(async () => followers.every(({ output }) => output !== ''), READY_MS)
  const leader = start(leaderPort, followerPorts)
  const url = async (): Promise<string | null> => /http:\S+/.exec(leader.output)?.[0] ?? null
  return new Peer([leader, ...followers], [], { folder, leader: url })
}

/** Hono on Node that reads the body and answers 204: nothing behind it. */
export async function startBareHono(parent: string): Promise<System> {
  const folder = mkdtempSync(join(parent, 'bare-'))
  const program = new Program(process.execPath, [...labProgram('load/start-bare.ts'), 'hono'])
  const leader = async (): Promise<string | null> => /http:\S+/.exec(program.output)?.[0] ?? null
  return new Peer([program], [], { folder, leader })
}
