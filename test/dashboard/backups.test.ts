import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { lastBackupOf } from '../../ops/cluster-state/last-backup.ts'
import { decodeStatus } from '../../ops/cluster-state/node-status.ts'
import { MASTERS, simulated } from '../support/dashboard/simulated-nodes.ts'

const test = suite('backups on the overview')

const status = simulated(4, 1).statuses.get(MASTERS[0])
const node = lastBackup => ({ status: decodeStatus({ ...status, machine: { lastBackup } }) })

test('the last backup is that of the newest report, if one was made', () => {
  const [older, newer] = [91_000, 99_000].map(at => ({ at, alertAfterMs: 5_000, jobs: [] }))
  assert.deepEqual(lastBackupOf([node(older), node(newer)]), newer)
  assert.deepEqual(lastBackupOf([node(undefined), { status: null }]), null)
})

test.run()
