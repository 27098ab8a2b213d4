// One cause, one page: what the shipped configuration lets through, in a real Alertmanager.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ALERTS } from '../../../../ops/monitoring/alerts/alert-rules.ts'
import { INHIBITIONS } from '../../../../ops/monitoring/alerts/inhibitions.ts'
import { until } from '../../../support/cluster/cluster.ts'
import {
  Alertmanager,
  hasAlertmanager,
  type Labels,
} from '../../../support/observe/alertmanager.ts'

const test = suite('alertmanager')
const folder = mkdtempSync(join(tmpdir(), 'alertmanager-'))
const RANKS = ['info', 'warning', 'critical']
let alertmanager: Alertmanager | null = null

test.after(() => {
  alertmanager?.stop()
  rmSync(folder, { recursive: true, force: true })
})

test('no alert inhibits a graver one, nor itself through others', () => {
  const rankOf = (name: string): number =>
    RANKS.indexOf(ALERTS.find(alert => alert.name === name)?.severity ?? '')
  const effects = (name: string): readonly string[] =>
    INHIBITIONS.filter(({ causes }) => (causes as readonly string[]).includes(name)).flatMap(
      one => one.effects,
    )
  for (const { name } of ALERTS) {
    const seen = new Set<string>()
    const pending = [...effects(name)]
    for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
      assert.ok(rankOf(next) >= 0 && rankOf(next) <= rankOf(name), `${name} keeps back ${next}`)
      if (!seen.has(next)) pending.push(...effects(next))
      seen.add(next)
    }
    assert.not(seen.has(name), `${name} keeps back itself`)
  }
})

/** What fires when all of group 2 is dead, as a real Prometheus tells it. */
function deadGroup(): readonly Labels[] {
  const group = { cluster: 'c', role: 'shardkv', group: '2' }
  const replicas = ['0', '1', '2'].map(replica => ({ ...group, replica }))
  const shards = Array.from({ length: 16 }, (_, shard) => ({ cluster: 'c', shard: String(shard) }))
  return [
    { alertname: 'ShardglassQuorumLost', ...group },
    ...replicas.map(labels => ({ alertname: 'ShardglassReplicaDown', ...labels })),
    ...shards.map(labels => ({ alertname: 'ShardglassShardNoOwner', ...labels })),
    { alertname: 'ShardglassErrorBudgetBurnsFast', cluster: 'c' },
    { alertname: 'ShardglassHandoffStuck', cluster: 'c', group: '1' },
    { alertname: 'ShardglassConfigBehind', cluster: 'c', group: '2' },
    // Of another cause, and another cluster.
    { alertname: 'ShardglassDiskFull', cluster: 'c', role: 'shardkv', group: '1', replica: '0' },
    { alertname: 'ShardglassShardNoOwner', cluster: 'd', shard: '1' },
  ]
}

if (hasAlertmanager) {
  test('a dead group is one page, and other causes are heard', async () => {
    alertmanager = await Alertmanager.start(folder)
    await alertmanager.tell(deadGroup())
    let heard: readonly string[] = []
    const isLeft = async (): Promise<boolean> => {
      const found = (await alertmanager?.heard()) ?? []
      heard = found.map(({ alertname, cluster }) => `${alertname} ${cluster}`).sort()
      return heard.length === 3
    }
    await until('effects kept back', isLeft).catch(() => undefined)
    assert.equal(heard, [
      'ShardglassDiskFull c',
      'ShardglassQuorumLost c',
      'ShardglassShardNoOwner d',
    ])
  })
} else {
  console.log('SKIPPED: a real Alertmanager: prometheus-alertmanager is not installed')
}

test.run()
