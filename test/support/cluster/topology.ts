// The names, credentials and flags that make a set of processes one cluster.

import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

export const PEER_TOKEN = 'peer-token-0123456789abcdef0123456789abcdef'

export type NodeId = { readonly name: string; readonly gid: number; readonly replica: number }

export type NodeAddress = NodeId & {
  /** `host:port` that it binds. */
  readonly listen: string
  /** Where peers and clients reach it: a proxy's, if there is one. */
  readonly url: string
}

export function nodeName(gid: number, replica: number): string {
  return gid === 0 ? `sm${replica}` : `kv${gid}-${replica}`
}

/** `sizes`: the replicas of the shardmasters, then of groups 1, 2, … */
export function nodesOf(sizes: readonly number[]): readonly NodeId[] {
  return sizes.flatMap((length, gid) =>
    Array.from({ length }, (_, replica) => ({ name: nodeName(gid, replica), gid, replica })),
  )
}

/** Its path below dist/. */
export function nodeProgram(gid: number): string {
  return gid === 0 ? 'ops/start-shardmaster.js' : 'ops/start-shardkv.js'
}

/** `joining`: the groups that join by themselves; default all. */
export function nodeFlags(
  { name, gid, replica, listen, url }: NodeAddress,
  nodes: readonly NodeAddress[],
  joining: readonly number[] = [gid],
): readonly string[] {
  const peers = nodes.filter(node => node.gid === gid).map(node => `${node.replica}=${node.url}`)
  const shardmasters = nodes.filter(node => node.gid === 0).map(node => node.url)
  return [
    ...['--name', name, '--replica', String(replica), '--listen', listen, '--peers', peers.join()],
    ...(url === `http://${listen}` ? [] : ['--advertise', url]),
    ...(gid === 0 ? [] : ['--gid', String(gid), '--shardmasters', shardmasters.join()]),
    ...(gid !== 0 && joining.includes(gid) ? ['--auto-join'] : []),
  ]
}

/** With these values in place of those that the flags have; null: without that flag. Each has a value. */
export function withFlags(
  args: readonly string[],
  values: Readonly<Record<string, string | null>>,
): readonly string[] {
  const given = Object.keys(values)
  const kept = args.filter(
    (text, at) => !given.includes(text) && !given.includes(args[at - 1] ?? ''),
  )
  const set = Object.entries(values).flatMap(([flag, value]) => {
    return value === null ? [] : [flag, value]
  })
  return [...set, ...kept]
}

/** `name` is that of the cluster and of its admin token. Returns the flags for a node. */
export function writeCredentials(
  folder: string,
  { name, token, peerToken }: Readonly<Record<'name' | 'token' | 'peerToken', string>>,
): readonly string[] {
  const hash = createHash('sha256').update(token).digest('hex')
  const secret = { mode: 0o600 }
  writeFileSync(
    join(folder, 'tokens.json'),
    JSON.stringify([{ name, role: 'admin', hash }]),
    secret,
  )
  writeFileSync(join(folder, 'peer.token'), peerToken, secret)
  writeFileSync(join(folder, 'admin.token'), token, secret)
  return ['--cluster', name, ...credentialFlags(folder)]
}

/** For the archive of the cluster in `folder`. */
export function archiveFlags(folder: string, listen: string): readonly string[] {
  return ['--listen', listen, '--data', join(folder, 'archive'), ...credentialFlags(folder)]
}

function credentialFlags(folder: string): readonly string[] {
  const [tokens, peerToken] = [join(folder, 'tokens.json'), join(folder, 'peer.token')]
  return ['--tokens-file', tokens, '--peer-token-file', peerToken]
}
