// Incidents that a deployment's clients cause or suffer.

import { request } from 'node:https'
import { join } from 'node:path'
import { Connections } from '../../../server/client/connection/connections.ts'
import { built, Child } from '../../support/cluster/child.ts'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS } from '../../support/cluster/served.ts'
import { pause } from '../chaos/command.ts'
import { type Deployment, type DeploymentIncidents, VICTIM } from './deployment.ts'
import type { Fault } from './drill.ts'
import { MACHINE_INCIDENTS } from './incidents-machines.ts'
import { Loops } from './loops.ts'

const TOKEN_TTL_MS = 6_000
const BACKUP_DEADLINE_SECONDS = 10

export const CLIENT_INCIDENTS: DeploymentIncidents = {
  'token-expired': {
    summary: "an application's token expires",
    condition: 'ShardglassClientRefused',
    remedy: /shardctl token create/,
    cause: async site => {
      const repair = await sendReads(site, 'billing', { ttlMs: TOKEN_TTL_MS })
      await pause(TOKEN_TTL_MS)
      return { subject: /billing.*expired/, repair }
    },
  },
  'token-revoked': {
    summary: 'a token is revoked while its application runs',
    condition: 'ShardglassClientRefused',
    remedy: /shardctl token create/,
    cause: site => revoke(site, 'mailer'),
  },
  'lock-held': {
    summary: 'a lock is held for ever, with five waiters',
    condition: 'ShardglassLockStuck',
    remedy: /shardctl clients/,
    cause: holdLock,
  },
  'greedy-client': {
    summary: 'one token sends most of the load',
    condition: null,
    remedy: /shardctl clients/,
    cause: async site => ({
      subject: /crawler sends \d+ %/,
      repair: await sendReads(site, 'crawler', { clients: 15 }),
    }),
  },
  'two-at-once': {
    summary: 'a machine dies, which clients do not feel, and a token in use is revoked',
    condition: 'ShardglassClientRefused',
    remedy: /shardctl token create/,
    second: MACHINE_INCIDENTS['machine-dead'].condition,
    cause: async site => {
      const refused = await revoke(site, 'payroll')
      const dead = await MACHINE_INCIDENTS['machine-dead'].cause(site)
      return { ...refused, repair: () => Promise.all([refused.repair(), dead.repair()]) }
    },
  },
  'backup-stopped': {
    summary: 'the continuous backup is killed, and its deadline passes',
    condition: 'ShardglassBackupOverdue',
    remedy: /shardctl backup retire nightly/,
    cause: killBackup,
  },
  'connection-leak': {
    summary: 'a client leaks watches at a node with a low limit of open files',
    condition: 'ShardglassWatchesExhausted',
    remedy: /shardctl clients/,
    lingers: true, // the refused watches stay in the error rate
    needs: ['prlimit'],
    layout: { filesMax: 512 },
    cause: leakWatches,
  },
}

/**
 * Reads many keys over plain HTTP with a new token, ten times a second per client, whatever the
 * response. Resolves to the function that stops it.
 */
async function sendReads(site: Deployment, name: string, { clients = 4, ttlMs = undefined } = {}) {
  const headers = { authorization: `Bearer ${await site.createToken(name, ttlMs)}` }
  const connections = new Connections({ perNode: clients, tls: { ca: site.ca } })
  const readers = new Loops()
  for (let client = 0; client < clients; client++) {
    readers.repeat(100, turn => {
      const read = { method: 'GET', path: `/v1/kv/${name}/${client}-${turn}`, headers } as const
      return connections.exchange(site.url(1, 1), read, { timeoutMs: 5_000 })
    })
  }
  return () => readers.stop().then(() => connections.close())
}

async function revoke(site: Deployment, name: string): Promise<Fault> {
  const repair = await sendReads(site, name)
  await site.shardctl('token', 'revoke', name)
  return { subject: new RegExp(`${name}.*revoked`), repair }
}

async function holdLock(site: Deployment): Promise<Fault> {
  const [clerk, key] = [await site.application('reports'), 'reports/nightly']
  const held = await clerk.lock(key, { value: 'worker-7' })
  const wait = async (): Promise<void> => (await clerk.lock(key)).release()
  const waiters = Promise.allSettled(Array.from({ length: 5 }, wait))
  return {
    subject: /held by reports for .*\d.* 5 clients/,
    repair: () => held.release().then(() => waiters),
  }
}

async function leakWatches(site: Deployment): Promise<Fault> {
  const headers = { authorization: `Bearer ${await site.createToken('notifier')}` }
  const leak = new Loops()
  const options = { headers, ca: site.ca, agent: false, signal: leak.signal }
  let attempts = 0
  const watch = (turn: number) =>
    new Promise((opened, failed) => {
      attempts++
      const url = `${site.url(VICTIM, 2)}/v1/watch?key=notifier/${turn}`
      request(url, options, response => {
        response.on('error', failed).resume()
        if (response.statusCode === 200) opened(null)
        else failed(new Error(`watch: ${response.statusCode}`))
      })
        .on('error', failed)
        .end()
    })
  for (let client = 0; client < 4; client++) leak.repeat(0, watch)
  await until('the node refuses watches', () => leak.failures.length > 0, PATIENCE_MS)
  const check = async () => `after ${attempts - leak.failures.length} watches: ${leak.failures[0]}`
  return { subject: /kv\d-m3/, check, repair: () => leak.stop() }
}

async function killBackup(site: Deployment): Promise<Fault> {
  const args = [
    ...[...site.access, 'backup', '--follow', join(site.folder, 'backups')],
    ...['--job', 'nightly', '--every', '2s', '--alert-after', `${BACKUP_DEADLINE_SECONDS}s`],
  ]
  const job = new Child('backup').run(built('ops/shardctl.js', args))
  await site.untilFleet('the first backup', async () => {
    if (!job.isRunning) throw new Error(job.output)
    return (await site.shardctl('backup', 'jobs')).includes('nightly')
  })
  await job.kill()
  return { subject: /nightly/, repair: () => site.shardctl('backup', 'retire', 'nightly') }
}
