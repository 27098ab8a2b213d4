import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { backupFindings, lastBackupOf } from '../../dashboard/model/backups.ts'
import { scrapeOf } from '../../dashboard/model/scrape.ts'

const test = suite('backups on the overview')

const node = (age, alertAfter) => ({
  at: 100_000,
  scrape: scrapeOf(
    `shardglass_backup_age_seconds ${age}\nshardglass_backup_alert_after_seconds ${alertAfter}`,
  ),
})
const levels = (nodes, config = null) =>
  backupFindings({ at: 100_000, config }, lastBackupOf(nodes)).map(({ level }) => level)

test('a backup is overdue only if one was made, and by the newest report', () => {
  assert.deepEqual(levels([node(9, 5)]), ['warn'])
  assert.deepEqual(levels([node(9, 5), node(1, 5)]), [])
  assert.deepEqual(levels([node(9, 0)]), [])
  assert.deepEqual(lastBackupOf([node(-1, 0), { at: 0, scrape: scrapeOf('') }]), null)
})

test('a cluster that is being restored is not healthy', () => {
  assert.deepEqual(levels([], { restore: { phase: 'loading' } }), ['bad'])
  assert.deepEqual(levels([], { restore: { phase: 'finished' } }), [])
})

test.run()
