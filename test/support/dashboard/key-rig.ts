// A dashboard whose keys are those of a real cluster in this process. All else is simulated.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { DashboardRig, TOKEN } from './dashboard-rig.ts'
import { simulated, statusOf, urlsOf } from './simulated-nodes.ts'

export async function startKeyRig(options = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'key-rig-'))
  const tokensFile = join(folder, 'tokens.json')
  const tokens = [
    { name: 'boss', role: 'admin', hash: hashToken(TOKEN.admin) },
    { name: 'w', role: 'writer', hash: hashToken(TOKEN.writer) },
    { name: 'r', role: 'reader', hash: hashToken(TOKEN.reader) },
    { name: 'p', role: 'writer', hash: hashToken(TOKEN.prefixed), prefix: 'tenant/' },
  ]
  writeFileSync(tokensFile, JSON.stringify(tokens), { mode: 0o600 })
  const cluster = await DevCluster.start({ ...options, token: TOKEN.admin }, undefined, {
    tokensFile,
  })
  const { url, shardmasters } = cluster.access
  const view = simulated(16, 2)
  for (const other of urlsOf(1)) view.statuses.delete(other)
  view.config = { ...view.config, num: 3, groups: { ...view.config.groups, 1: [url] } }
  view.statuses.set(url, statusOf(1, 0, []))
  const rig = new DashboardRig(view, null, [{ name: 'kv1a', url }])
  const clerk = new Clerk({ shardmasters, token: TOKEN.admin, timeoutMs: 60_000 })
  const stop = async () => {
    await Promise.all([rig.stop(), clerk.close()])
    await cluster.stop()
    rmSync(folder, { recursive: true })
  }
  return { rig, cluster, clerk, stop }
}
