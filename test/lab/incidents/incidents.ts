// Incidents of processes, disks and keys, each on a small cluster without agents.
//
// `follower-frozen` needs spare CPU: a process that cannot serve its metrics within 5 s is reported
// as not responding.

import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { Connections } from '../../../server/client/connection/connections.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { type ClusterNode, TOKEN, until } from '../../support/cluster/cluster.ts'
import { damage } from '../../support/storage/damage.ts'
import { pause } from '../chaos/command.ts'
import { startStrace } from '../chaos/strace.ts'
import type { Fault, Incident } from './drill.ts'
import { Loops } from './loops.ts'
import type { Layout, Site } from './site.ts'

export const INCIDENTS: Readonly<Record<string, Incident<Site, Layout>>> = {
  'leader-killed': {
    summary: "kill -9 of a group's leader",
    condition: 'ShardglassReplicaDown',
    remedy: /start/i,
    cause: async site => {
      const leader = await site.leader(1)
      return kill(site, [leader], new RegExp(`${named(leader).source}.*was the leader`))
    },
  },
  'follower-frozen': {
    summary: 'a follower is stopped for 850 ms of each second',
    condition: 'ShardglassProcessFrozen',
    remedy: /what pauses it/,
    cause: freezeFollower,
  },
  'slow-disk': {
    summary: "each sync of the leader's disk takes 400 ms",
    condition: 'ShardglassDiskSlow',
    remedy: /disk/,
    needs: ['strace'],
    cause: async site => {
      const leader = await site.leader(1)
      const log = join(site.folder, 'strace.log')
      const { detach } = await startStrace(leader.pid, 'fdatasync:delay_enter=400000', log)
      return { subject: named(leader), repair: detach }
    },
  },
  'full-disk': {
    summary: "another program fills the disk of a group's only replica",
    condition: 'ShardglassDiskFull',
    remedy: /space/,
    needs: ['room', 'ext4'],
    layout: { groups: [1], onDisk: 'kv1-0' },
    cause: async site => {
      await site.disk.fill()
      return { subject: named(site.node('kv1-0')), repair: () => site.disk.free() }
    },
  },
  'hot-key': {
    summary: 'one key gets up to 1,000 reads a second',
    condition: 'ShardglassHotKey',
    remedy: /shardctl top/,
    layout: { groups: [1] },
    cause: readOneKey,
  },
  'contended-key': {
    summary: '16 clients update one key in transactions',
    condition: 'ShardglassContendedKey',
    remedy: /shardctl top/,
    layout: { groups: [1, 1] },
    cause: contend,
  },
  'archive-down': {
    summary: 'kill -9 of the trace archive',
    condition: 'ShardglassArchiveDown',
    remedy: /start/i,
    layout: { groups: [1] },
    cause: async site => {
      await site.archive.kill()
      return { subject: /archive/, repair: () => site.archive.start(site.folder) }
    },
  },
  'shardmasters-down': {
    summary: 'kill -9 of all three shardmasters',
    condition: 'ShardglassQuorumLost',
    remedy: /start/i,
    symptom: 'ShardglassReplicaDown',
    gap: 'NoGroups', // shardctl is given the shardmasters' addresses only
    layout: { shardmasters: 3, groups: [1] },
    cause: site => kill(site, site.group(0), /shardmasters are down/i),
  },
  'majority-lost': {
    summary: 'kill -9 of both followers of a group',
    condition: 'ShardglassQuorumLost',
    remedy: /start.*shardctl recover/i,
    symptom: 'ShardglassReplicaDown',
    cause: async site => kill(site, await site.followers(1), /Group 1 has lost quorum/),
  },
  'group-dead': {
    summary: 'kill -9 of all replicas of one of two groups',
    condition: 'ShardglassQuorumLost',
    remedy: /start/i,
    symptom: 'ShardglassReplicaDown',
    layout: { groups: [3, 1] },
    cause: site => kill(site, site.group(1), /Group 1 is down/),
  },
  'stuck-move': {
    summary: 'a shard is moved between two groups that a firewall separates',
    condition: 'ShardglassLinkBroken',
    symptom: 'ShardglassHandoffStuck',
    isCritical: true,
    remedy: /firewall/,
    layout: { groups: [1, 1], hasFirewall: true },
    cause: async site => {
      const shardmasters = site.shardmasters()
      site.firewall.partition(['kv1-0'], ['kv2-0'])
      await shardmasters.move((await shardmasters.query()).shards.indexOf(1), 2)
      return { subject: /between kv1-0 and kv2-0/, repair: () => site.firewall.heal() }
    },
  },
  'corrupt-replica': {
    summary: "one bit of a value flips in a follower's store",
    condition: 'ShardglassReplicaCorrupt',
    remedy: /disk/,
    cause: corruptFollower,
  },
}

/** Only a node that responds can tell its name, so its id or address will do. */
function named({ name, gid, replica, url }: ClusterNode): RegExp {
  return new RegExp(`\\b(${name}|${gid}/${replica}|${new URL(url).host})\\b`)
}

async function shardNamed(site: Site, key: string): Promise<RegExp> {
  const { shards, partitioner } = await site.shardmasters().query()
  return new RegExp(`shard ${shardOf(key, partitioner, shards.length)}\\b`, 'i')
}

async function kill(site: Site, nodes: readonly ClusterNode[], subject: RegExp): Promise<Fault> {
  await Promise.all(nodes.map(({ name }) => site.kill(name)))
  const repair = (): void => {
    for (const { name } of nodes) site.restart(name)
  }
  return { subject, repair }
}

async function freezeFollower(site: Site): Promise<Fault> {
  const [follower] = await site.followers(1)
  const freezer = new Loops().repeat(150, async () => {
    process.kill(follower.pid, 'SIGSTOP')
    await pause(850)
    process.kill(follower.pid, 'SIGCONT')
  })
  return { subject: named(follower), repair: () => freezer.stop() }
}

/** Over plain HTTP: a Clerk would send its reads of one key one after another. */
async function readOneKey(site: Site): Promise<Fault> {
  const [key, clients] = ['featured', 100]
  await site.clerk().put(key, 'teapot')
  const { url } = await site.leader(1)
  const connections = new Connections({ perNode: clients })
  const headers = { authorization: `Bearer ${TOKEN}` }
  const request = { method: 'GET', path: `/v1/kv/${key}`, headers } as const
  const read = () => connections.exchange(url, request, { timeoutMs: 5_000 })
  const readers = new Loops()
  for (let client = 0; client < clients; client++) readers.repeat(100, read)
  const repair = () => readers.stop().then(() => connections.close())
  return { subject: await shardNamed(site, key), repair }
}

async function contend(site: Site): Promise<Fault> {
  const [key, buyers] = ['stock/teapot', new Loops()]
  for (let buyer = 0; buyer < 16; buyer++) {
    const clerk = site.clerk()
    const buy = async transaction => {
      transaction.put(key, String(Number(await transaction.get(key)) - 1))
      transaction.put(`baskets/${buyer}`, 'teapot')
    }
    buyers.repeat(20, () => clerk.transact(buy))
  }
  return { subject: await shardNamed(site, key), repair: () => buyers.stop() }
}

/** Measurable once the group's comparison has reached the value. */
async function corruptFollower(site: Site): Promise<Fault> {
  const key = 'accounts/ada'
  await site.clerk().put(key, '100')
  const [follower] = await site.followers(1)
  const { name, folder } = follower
  const applied = async node => (await site.status(node.name))?.slots.applied
  const slot = await applied(await site.leader(1))
  await until('the follower has the value', async () => (await applied(follower)) >= slot)
  await site.kill(name, 'SIGTERM')
  await damage(follower, key)
  site.restart(name)
  await until('the follower quarantines its store and exits', () => !follower.isRunning)
  site.restart(name) // as its supervisor would
  const repair = (): void => {
    const quarantined = readdirSync(folder).filter(entry => entry.startsWith('store-differed-'))
    for (const entry of quarantined) rmSync(join(folder, entry), { recursive: true })
  }
  return { subject: named(follower), repair }
}
