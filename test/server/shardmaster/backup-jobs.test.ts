import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { jobOf, withEarlierDeadline } from '../../../ops/shardctl/backup/report.ts'
import { RULES } from '../../../server/base/rules.ts'
import { encodeCommand } from '../../../server/shardmaster/command.ts'
import { Group } from './group.ts'

const test = suite('backup jobs')

const [MINUTE, HOUR] = [60_000, 3_600_000]

function masters(version) {
  const group = new Group({ replicas: 2 })
  const upgrade = to => {
    group.rules = { ...group.rules, current: RULES[to] }
  }
  group.begin()
  upgrade(version)
  const last = () => group.first.machine.status().lastBackup
  return {
    ...{ group, upgrade, last },
    report: (job, alertAfterMs) => group.ask({ type: 'backupJob', job, alertAfterMs }),
    unnamed: alertAfterMs => group.ask({ type: 'backupMade', alertAfterMs }),
    /** job → ms until it is overdue. */
    left: () =>
      Object.fromEntries(
        last().jobs.map(job => [job.name, job.at + job.alertAfterMs - group.wallMs]),
      ),
  }
}

test("one job's backup does not move the deadline of another", () => {
  const { group, report, left, last } = masters(4)
  report('follow', 15 * MINUTE)
  group.wallMs += 10 * MINUTE
  report('nightly', 26 * HOUR)
  report('manual', 0)
  assert.deepEqual(left(), { follow: 5 * MINUTE, manual: 0, nightly: 26 * HOUR })
  assert.equal(
    last().alertAfterMs,
    5 * MINUTE,
    'alert rules that know no jobs see the first deadline',
  )
  group.wallMs += 10 * MINUTE
  report('nightly', 26 * HOUR)
  assert.equal(last().alertAfterMs, 1)
  assert.deepEqual(group.replicas[1].restart().machine.status().lastBackup, last())
})

test('a retired job has no deadline, and retiring is no backup', () => {
  const { group, report, last } = masters(4)
  const { at } = report('follow', MINUTE)
  group.wallMs += HOUR
  report('follow', null)
  assert.deepEqual(last(), { at, alertAfterMs: 0, jobs: [] })
  assert.match(report('follow', null).detail, /no backup job "follow"/)
})

test('the number of jobs is limited, and known ones still report at the limit', () => {
  const { report } = masters(4)
  for (let job = 0; job < 32; job++) report(`job-${job}`, HOUR)
  assert.match(report('more', HOUR).detail, /32 backup jobs already/)
  assert.equal(report('job-7', HOUR).type, 'backupRecorded')
})

test('a job is named by how it runs, and a manual one has no deadline unless it is given one', () => {
  for (const [flags, isAtTerminal, expected] of [
    [{}, false, ['scheduled', 26 * HOUR]],
    [{}, true, ['manual', 0]],
    [{ alertAfter: '8d' }, true, ['manual', 192 * HOUR]],
    [{ follow: 'dir' }, true, ['follow', 15 * MINUTE]],
    [{ follow: 'dir', every: '1h' }, true, ['follow', 3 * HOUR]],
    [{ job: 'nightly' }, true, ['nightly', 26 * HOUR]],
    [{ job: 'nightly', alertAfter: 'never' }, false, ['nightly', 0]],
  ]) {
    const { job, alertAfterMs } = jobOf(flags, isAtTerminal)
    assert.deepEqual([job, alertAfterMs], expected)
  }
  for (const job of ['', 'two words', 'x'.repeat(65)])
    assert.throws(() => jobOf({ job }), /name of a job/)
})

test("without --alert-after, a job's deadline gets no later than it must", () => {
  for (const [flags, earlier, expected] of [
    [{ job: 'a' }, HOUR, HOUR],
    [{ job: 'a' }, 192 * HOUR, 26 * HOUR],
    [{ job: 'a' }, 0, 26 * HOUR],
    [{ job: 'manual' }, HOUR, HOUR],
    [{ job: 'a', alertAfter: 'never' }, HOUR, 0],
    [{ job: 'a', follow: 'dir' }, MINUTE, MINUTE],
    [{ job: 'a', follow: 'dir', every: '1h' }, 15 * MINUTE, 3 * HOUR],
  ]) {
    const recorded = [{ name: flags.job, alertAfterMs: earlier }]
    assert.equal(withEarlierDeadline(jobOf(flags), flags, recorded).alertAfterMs, expected)
  }
})

test("a job's extent survives a restart, and ends with a report that has none", () => {
  const { group, report, last } = masters(4)
  const extent = { bytes: 2 ** 41, from: 1_700_000_000_000, to: 1_700_000_900_000 }
  group.ask({ type: 'backupJob', job: 'follow', alertAfterMs: HOUR, extent })
  report('nightly', HOUR)
  assert.deepEqual(
    last().jobs.map(job => job.extent),
    [extent, undefined],
  )
  assert.deepEqual(group.replicas[1].restart().machine.status().lastBackup, last())
  report('follow', HOUR)
  assert.equal(last().jobs[0].extent, undefined)
})

test('the deadline that cluster version 3 logged becomes that of a job', () => {
  const { group, upgrade, unnamed, left } = masters(3)
  const command = encodeCommand({ type: 'backupMade', alertAfterMs: 15 * MINUTE })
  group.queue.push({ command, by: 0, waiter: null })
  group.settle()
  assert.ok(!group.first.dump().some(entry => entry.includes('backupJobs')))
  upgrade(6)
  unnamed(26 * HOUR)
  assert.deepEqual(left(), { follow: 15 * MINUTE, scheduled: 26 * HOUR })
})

test('failing housekeeping is recorded until a report without it', () => {
  const { group, report, last } = masters(6)
  const failing = {
    type: 'backupJob',
    job: 'follow',
    alertAfterMs: HOUR,
    isHousekeepingFailing: true,
  }
  for (const extent of [undefined, { bytes: 0, from: 0, to: 0 }]) {
    group.ask({ ...failing, extent })
    const [job] = group.replicas[1].restart().machine.status().lastBackup.jobs
    assert.deepEqual([job.isHousekeepingFailing, job.extent], [true, extent])
    report('follow', HOUR)
    assert.equal(last().jobs[0].isHousekeepingFailing, undefined)
  }
})

test.run()
