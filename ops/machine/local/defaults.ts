// The layout of the local cluster: its processes, and the port, directory and peers of each. All
// ports derive from one base port, so two clusters can run side by side.

import { join } from 'node:path'
import { expectedPath } from '../../../server/process/path-mistakes.ts'

export type LocalNode = {
  /** `sm1` … `sm3`, `kv1a` … `kv3c`. */
  readonly name: string
  readonly kind: 'shardmaster' | 'shardkv'
  /** The group id; 0 for shardmasters. */
  readonly gid: number
  readonly replica: number
  readonly port: number
  readonly url: string
}

export type LocalService = { readonly name: string; readonly port: number; readonly url: string }

export type LocalCluster = {
  readonly folder: string
  readonly basePort: number
  readonly nodes: readonly LocalNode[]
  /** The shardmasters' URLs, indexed by replica id. */
  readonly shardmasters: readonly string[]
  /** Paths of the files that the first start creates. */
  readonly files: {
    readonly adminToken: string
    /** The token with which Prometheus scrapes. */
    readonly readerToken: string
    readonly tokens: string
    readonly peerToken: string
    readonly cluster: string
    readonly basePort: string
    /** The password for the keyspace `default`. */
    readonly etcdPassword: string
  }
  /**
   * A marker file that exists until the first groups serve. The spare group, the archive, the
   * dashboard and the front delay their start until it is gone.
   */
  readonly loading: string
  /** File with a link that logs in to the dashboard once. */
  readonly loginLink: string
  /** File with the output of all processes under `npm start`. */
  readonly log: string
  /** The trace archive, which keeps the spans of all nodes. */
  readonly archive: LocalService
  /** The front for etcd clients. The cluster also runs without it, as when its port is taken. */
  readonly front: LocalService
  /** The other processes that are not nodes: the archive and the dashboard. */
  readonly services: readonly LocalService[]
  readonly ports: {
    readonly archive: number
    readonly prometheus: number
    readonly dashboard: number
  }
}

const BASE_PORT = 4100
/** The last port is base + 300, which must not exceed 65,535. */
const BASE_PORT_MAX = 65_200
const REPLICAS = ['a', 'b', 'c']
const GROUPS = [1, 2, 3]
/** The groups that join at the first start. Group 3 runs as a spare. */
export const JOINING = new Set([1, 2])
/** The configuration after their joins, each of which makes one. */
export const FIRST_CONFIG = JOINING.size

/** Returns the layout. SHARDGLASS_BASE_PORT sets the ports, and SHARDGLASS_DATA the folder. */
export function localCluster(env: NodeJS.ProcessEnv = process.env): LocalCluster {
  const base = basePort(env.SHARDGLASS_BASE_PORT)
  const folder = env.SHARDGLASS_DATA || 'data'
  const expected = expectedPath(folder)
  if (expected !== null)
    throw new RangeError(`SHARDGLASS_DATA must be ${expected}, not "${folder}"`)
  const shardmasters = REPLICAS.map((_, replica) =>
    node({ name: `sm${replica + 1}`, kind: 'shardmaster', gid: 0, replica }, base + replica + 1),
  )
  const shardkvs = GROUPS.flatMap(gid =>
    REPLICAS.map((letter, replica) => {
      const port = base + 100 + 10 * gid + replica + 1
      return node({ name: `kv${gid}${letter}`, kind: 'shardkv', gid, replica }, port)
    }),
  )
  const archive = service('archive', base + 200)
  return {
    folder,
    basePort: base,
    nodes: [...shardmasters, ...shardkvs],
    shardmasters: shardmasters.map(({ url }) => url),
    files: {
      adminToken: join(folder, 'admin.token'),
      readerToken: join(folder, 'reader.token'),
      tokens: join(folder, 'tokens.json'),
      peerToken: join(folder, 'peer.token'),
      cluster: join(folder, 'cluster.id'),
      basePort: join(folder, 'base.port'),
      etcdPassword: join(folder, 'etcd.password'),
    },
    loading: join(folder, 'loading'),
    loginLink: join(folder, 'dashboard', 'login.link'),
    log: join(folder, 'cluster.log'),
    archive,
    front: service('front', base + 279),
    services: [archive, service('dashboard', base + 300)],
    ports: { archive: base + 200, prometheus: base + 290, dashboard: base + 300 },
  }
}

/** The flags of the process with this name; null for an unknown name. */
export function localFlags(
  cluster: LocalCluster,
  name: string,
  clusterId: string,
): readonly string[] | null {
  if (name === cluster.archive.name) return archiveFlags(cluster)
  if (name === cluster.front.name) return frontFlags(cluster)
  const self = cluster.nodes.find(candidate => candidate.name === name)
  if (self === undefined) return null
  const peers = cluster.nodes.filter(({ gid }) => gid === self.gid)
  const flags = [
    ...['--cluster', clusterId, '--replica', String(self.replica)],
    ...['--listen', `127.0.0.1:${self.port}`, '--data', join(cluster.folder, name)],
    ...['--peers', peers.map(({ replica, url }) => `${replica}=${url}`).join(',')],
    ...['--tokens-file', cluster.files.tokens, '--peer-token-file', cluster.files.peerToken],
    ...['--name', name, '--archive', `http://127.0.0.1:${cluster.ports.archive}`],
  ]
  if (self.kind === 'shardmaster') return flags
  const joins = JOINING.has(self.gid) ? ['--auto-join'] : []
  const shardmasters = cluster.shardmasters.join(',')
  return [...flags, '--gid', String(self.gid), '--shardmasters', shardmasters, ...joins]
}

function archiveFlags({ archive, folder, files, shardmasters }: LocalCluster): readonly string[] {
  return [
    ...['--listen', `127.0.0.1:${archive.port}`, '--data', join(folder, archive.name)],
    ...['--tokens-file', files.tokens, '--peer-token-file', files.peerToken],
    ...['--name', archive.name, '--shardmasters', shardmasters.join(',')],
  ]
}

function frontFlags({ front, folder, files, shardmasters }: LocalCluster): readonly string[] {
  return [
    ...['--listen', `127.0.0.1:${front.port}`, '--data', join(folder, front.name)],
    ...['--peer-token-file', files.peerToken, '--shardmasters', shardmasters.join(',')],
  ]
}

/** Parses SHARDGLASS_BASE_PORT. Throws a RangeError whose message is meant for the user. */
function basePort(text: string | undefined): number {
  if (text === undefined || text.trim() === '') return BASE_PORT
  const port = Number(text)
  if (Number.isInteger(port) && port >= 1024 && port <= BASE_PORT_MAX) return port
  throw new RangeError(
    `SHARDGLASS_BASE_PORT must be an integer from 1024 to ${BASE_PORT_MAX}, not "${text}"`,
  )
}

function service(name: string, port: number): LocalService {
  return { name, port, url: `http://127.0.0.1:${port}` }
}

function node(fields: Omit<LocalNode, 'port' | 'url'>, port: number): LocalNode {
  return { ...fields, port, url: `http://127.0.0.1:${port}` }
}
