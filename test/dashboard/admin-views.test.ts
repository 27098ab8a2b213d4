import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BackupPanel } from '../../dashboard/views/backup-panel.tsx'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'

const test = suite('backup panel, token form and Audit page')

test('the backup panel says when the next backup is due', () => {
  const shown = alertAfterMs => {
    const last = { at: 1_000, alertAfterMs, jobs: [{ name: 'a', at: 1_000, alertAfterMs }] }
    return String(BackupPanel({ schedule: null, last, nowMs: 31_000 }))
  }
  assert.match(shown(40_000), /30 s ago.*due within 10 s.*00:00:01 UTC.*unknown/)
  assert.match(shown(10_000), 'overdue by 20 s')
  assert.not.match(shown(0), 'due')
  const jobs = [
    {
      name: 'follow',
      at: 1_000,
      alertAfterMs: 10_000,
      extent: { bytes: 2048, from: 1, to: 1_000 },
    },
    { name: 'manual', at: 30_000, alertAfterMs: 0 },
  ]
  const both = String(
    BackupPanel({ schedule: null, last: { at: 30_000, alertAfterMs: 1, jobs }, nowMs: 31_000 }),
  )
  assert.match(both, /follow.*30 s ago.*2 KiB.*overdue by 20 s.*manual.*no deadline/)
  assert.match(both, /reach back <b>31 s<.* The newest is 30 s old/)
  assert.not.match(both, 'Retire')
  assert.match(both, /Restore points from .*00:00:00<.* to .*00:00:01 UTC/)
})

test('the Audit page lists every log, and says if the archive has no audit', async () => {
  const rig = new DashboardRig()
  try {
    const login = await rig.login(TOKEN.admin)
    const get = async (path: string) => (await rig.get(path, login)).text()
    const coverage = {
      firstSlot: 1,
      lastSlot: 9,
      checked: 9,
      missing: 0,
      unverifiable: 0,
      gaps: [],
    }
    const logs = Array.from({ length: 201 }, (_, gid) => ({
      ...coverage,
      gid,
      reportedAt: null,
      comparedAt: null,
    }))
    const value = { since: 1, at: 2, checks: [], violations: [], omitted: 0, logs, problem: null }
    const archive = { audit: async () => ({ type: 'found', value }), close: () => undefined }
    Object.assign(rig.dashboard.services.clients.of(TOKEN.admin), { archive })
    const [, next = '/audit'] = /href="([^"]+)">Next logs/.exec(await get('/audit')) ?? []
    assert.match(await get(next), />g200</)
    archive.audit = async () => ({ type: 'absent' })
    assert.match(await get('/audit'), 'The archive has no audit')
  } finally {
    await rig.stop()
  }
})

test('a rejected token form keeps what was typed', async () => {
  const rig = new DashboardRig()
  try {
    const { cookie, csrf } = await rig.login(TOKEN.admin)
    for (const [name, role] of [
      ['ops', 'admin'],
      ['boss', 'writer'],
    ]) {
      const response = await rig.post(
        '/settings/tokens',
        { csrf, name, role, prefix: 'a"/' },
        { cookie },
      )
      assert.not.ok(response.ok)
      const page = await response.text()
      for (const text of [
        `value="${name}" required`,
        `value="${role}" selected`,
        'value="a&quot;/"',
      ])
        assert.match(page, text)
    }
  } finally {
    await rig.stop()
  }
})

test.run()
