// Released cluster versions never change: data directories and other replicas rely on them.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'

const test = suite('cluster versions')

const VERSION_0 = {
  number: 0,
  session: { replies: 1_064, bytes: 4_194_304 },
  sessionIdleMs: 3_600_000,
  sessionForgetMs: 604_800_000,
  sessionExpiryStep: 1_000,
  sweepKeys: 1_000,
  exactKeys: 8_192,
  gidMax: 2_147_483_647,
  groupsMax: 10_000,
  groupServersMax: 9,
  keepsRefusalWords: true,
  servesWhileCopied: false,
  movesMany: false,
  changesAddresses: false,
  changesMembers: false,
  sumsOutcomes: false,
  expiredKeys: 1_000,
}
const VERSION_1 = {
  ...VERSION_0,
  number: 1,
  sweepKeys: 200,
  keepsRefusalWords: false,
  servesWhileCopied: true,
  movesMany: true,
  changesAddresses: true,
  changesMembers: true,
  sumsOutcomes: true,
}
const VERSION_2 = { ...VERSION_1, number: 2 }
const VERSION_3 = {
  ...VERSION_2,
  number: 3,
  expirySkipsLocked: true,
  restores: true,
  rebuildsHistory: true,
  cancelsMoves: true,
  validTokensMax: 1_000,
  tokenEntriesKept: 5_000,
  recovers: true,
}
const VERSION_4 = {
  ...VERSION_3,
  number: 4,
  hasIdentity: true,
  backupJobsMax: 32,
  addsExactly: true,
  marksReplays: true,
  resultsHaveTtl: true,
  wakesWaiters: true,
  touchPassesChecks: true,
  machinesMax: 1_000,
  retiredMachinesKept: 100,
  fleetHistoryKept: 1_000,
}
const VERSION_5 = {
  ...VERSION_4,
  number: 5,
  barredMachinesKept: 1_000,
  defragsKept: 1_000,
  extendsLeases: true,
  recordsPorts: true,
  movesInBulk: true,
  separatesMembers: true,
  namesLostReplicas: true,
  serviceCopies: 2,
}
const VERSION_6 = {
  ...VERSION_5,
  number: 6,
  ordersBatches: true,
  movesMachines: true,
  namesOperators: true,
  hasKeyspaces: true,
  keyspaceWork: 12_000,
  keyspaceQuota: 2 * 1024 ** 3,
  keyspaceRetentionMs: 3_600_000,
  leaseGraceMs: 60_000,
}

/** Only a new release adds a row. */
const RELEASED = [VERSION_0, VERSION_1, VERSION_2, VERSION_3, VERSION_4, VERSION_5, VERSION_6]

test('a released row is never changed', () => {
  for (const row of RELEASED) assert.equal(RULES[row.number], { ...RULES[row.number], ...row })
})

test('a switch that was added after a row was released is off in that row', () => {
  for (const row of RELEASED) {
    const added = Object.entries(RULES[row.number]).filter(([name]) => !(name in row))
    assert.equal(
      added.filter(([, value]) => value === true),
      [],
      `row ${row.number}`,
    )
  }
})

test('each row is at the index of its cluster version', () => {
  assert.equal(
    RULES.map(({ number }) => number),
    [...RULES.keys()],
  )
})

test.run()
