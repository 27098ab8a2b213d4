import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { lastBackupOf } from '../../dashboard/model/backups.ts'
import { scrapeOf } from '../../dashboard/model/scrape.ts'

const test = suite('backups on the overview')

const node = (age, alertAfter) => ({
  at: 100_000,
  scrape: scrapeOf(
    `shardglass_backup_age_seconds ${age}\nshardglass_backup_alert_after_seconds ${alertAfter}`,
  ),
})

test('the last backup is that of the newest report, if one was made', () => {
  assert.deepEqual(lastBackupOf([node(9, 5), node(1, 5)]), { at: 99_000, alertAfterMs: 5_000 })
  assert.deepEqual(lastBackupOf([node(-1, 0), { at: 0, scrape: scrapeOf('') }]), null)
})

test.run()
