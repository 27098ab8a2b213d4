// The checker by itself, on spans that the production code makes of scripted events.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Auditor, savedAudit } from '../../../ops/archive/audit/auditor.ts'
import { CONFIGS_MAX } from '../../../ops/archive/audit/configurations.ts'
import { evidenceIn } from '../../../ops/archive/audit/evidence.ts'
import { AuditService } from '../../../ops/archive/audit/service.ts'
import { VIOLATIONS_MAX } from '../../../ops/archive/audit/violations.ts'
import { summaryOf, unseenText } from '../../../ops/archive/audit/wording.ts'
import { mergeAudits } from '../../../ops/archive/merged/answers.ts'
import { ProtobufDecoder } from '../../../ops/archive/otlp-protobuf.ts'
import { ATTR } from '../../../server/telemetry/otlp/span-model.ts'
import { made } from '../../../server/telemetry/traces/span.ts'
import { SpanEncoder } from '../../../server/telemetry/traces/span-encoder.ts'
import { Random } from '../../support/random.ts'
import { CLUSTER, SpanCollector } from '../../support/traces/span-collector.ts'

const test = suite('the auditor')
const ballot = { round: 1, replica: 0, incarnation: 'a' }
const membersOf = (...ids) => ids.map(replica => ({ replica, incarnation: 'a' }))
let auditor: Auditor

test.before.each(() => {
  auditor = new Auditor('first', 0)
})

class Leader extends SpanCollector {
  constructor(gid: number, id = `log${gid}`) {
    super(gid)
    this.tell([
      { type: 'formed', formation: { id, members: membersOf(0, 1, 2) } },
      { type: 'leaderChanged', leader: 0, ballot },
    ])
  }

  decide(slot: number, ids = [0, 1], late: number[] = []): this {
    const at = this.micros
    const timing = replica => ({ replica, askedAt: at, at, durableMicros: 0, answeredMicros: 0 })
    const facts = { slot, ballot, origin: 'own', commands: 1, bytes: 1, resends: [], queuedAt: 0 }
    const times = { proposedAt: at, decidedAt: at, isLearned: ids.length === 0 }
    this.tell([
      { type: 'slotDecided', ...facts, ...times, acceptors: ids.map(timing) },
      ...late.map(id => ({
        type: 'acceptedLate',
        slot,
        ballot,
        timing: { ...timing(id), at: at + 1 },
      })),
    ])
    this.events.stop()
    return this
  }

  adopt(config: number, digest: string): this {
    this.tell([{ type: 'configAdopted', config, digest, slot: config, loggedMs: 0 }])
    return this
  }

  report(shards: readonly number[], { tag = '', ...more } = {}): this {
    this.micros += 1_000_000
    const served = new Map(shards.map(shard => [shard, tag]))
    const config = { config: 1, digest: 'one', shardCount: 4 }
    this.events.ownership.onChange()
    this.events.ownership.tick(() => {
      return { ballot: '1.0', slot: 0, confirmedAt: this.micros, served, ...config, ...more }
    })
    return this
  }

  /** Takes its spans through the wire format. */
  evidence() {
    const resource = { 'service.namespace': CLUSTER, [ATTR.group]: this.context.gid }
    const batch = this.spans.splice(0).map(span => ({ source: made(span), isThin: false }))
    const body = new SpanEncoder({ resource, scope: '', version: '' }).encode(batch)
    return evidenceIn(new ProtobufDecoder().decode(body).spans)
  }

  send(): this {
    auditor.observe(this.evidence(), 0)
    this.events.ownership.onStamp(auditor.stamp)
    return this
  }
}

const found = () => auditor.report(0).violations.map(({ summary }) => summary)
const counts = (name: string) => {
  const { checked, unseen, open } = auditor.report(0).checks.find(({ check }) => check === name)!
  return { checked, unseen, open }
}
const thrice = (work: () => void) => [1, 2, 3].forEach(work)
const restart = () => {
  auditor = new Auditor('second', 0, savedAudit.parse(JSON.parse(JSON.stringify(auditor.save()))))
}

test('late, repeated and foreign acceptances make no quorum', () => {
  new Leader(1).decide(1, [0], [1, 2]).send()
  new Leader(2).decide(1, [1, 1]).send()
  new Leader(3).decide(1, [0, 7]).send()
  new Leader(4).decide(1, [1, 2]).decide(2, []).send()
  assert.equal(
    found(),
    [3, 2, 1].map(gid => `Slot 1 of group ${gid} was decided without a quorum.`),
  )
})

test('a slot is judged by its own voters, and half of them is no quorum', () => {
  const leader = new Leader(1)
  const formation = { id: 'log1', members: membersOf(0, 1, 2, 3), number: 1 }
  leader.tell([
    { type: 'membersChanged', slot: 5, formation, before: membersOf(0, 1, 2), proposedAt: null },
  ])
  leader.decide(4, [0, 1]).decide(5, [0, 1, 3]).decide(6, [0, 1])
  assert.equal(
    leader.spans.map(span => span.attributes[ATTR.quorum]),
    [2, 3, 3],
  )
  leader.send()
  assert.equal(found(), ['Slot 6 of group 1 was decided without a quorum.'])
})

test('each slot counts once in any order, and missing ones are named', () => {
  const leader = new Leader(1)
  const slots = [...Array(101).keys()].filter(slot => ![0, 7, 40, 41].includes(slot))
  for (const slot of new Random(1, 'order').shuffled([...slots, ...slots]))
    leader.decide(slot).send()
  delete leader.decide(101, [0]).spans[0].attributes[ATTR.voters]
  thrice(() => leader.report([], { slot: 103 }).send())
  restart()
  assert.equal(counts('quorum'), { checked: 97, unseen: 6, open: 0 })
  assert.is(
    unseenText(auditor.report(0).logs[0]),
    '5 slots missing (7, 40-41, 102-103); 1 slot from an earlier release',
  )
})

test('one shard with two owners is found among 10,000 scattered ones', () => {
  const [one, two] = [new Leader(1), new Leader(2)]
  const even = Array.from({ length: 5_000 }, (_, index) => 2 * index)
  thrice(() => {
    one.report([...even, 9_999], { shardCount: 10_002 }).send()
    two
      .report(
        even.map(shard => shard + 1),
        { shardCount: 10_002 },
      )
      .send()
  })
  assert.equal(found(), ['Groups 1 and 2 served shard 9999 at the same time.'])
  assert.equal(counts('ownership'), { checked: 4, unseen: 2, open: 1 })
})

test("a former owner's delayed reports are no overlap", () => {
  const [one, two] = [new Leader(1).report([0]).send(), new Leader(2)]
  for (const delayed of [1, 2, 3].map(() => one.report([0]).evidence())) {
    two.report([0]).send()
    auditor.observe(delayed, 0)
  }
  assert.equal(found(), [])
})

test('a deposed leader that still reaches the archive is no second owner', () => {
  const [one, two] = [new Leader(1).report([0]).send(), new Leader(2)]
  const confirmedAt = one.micros + 1
  thrice(() => {
    two.report([0]).send()
    one.report([0], { confirmedAt }).send()
  })
  assert.equal(found(), [])
})

test('a shard that left and returned between two reports is no overlap, even if one is lost', () => {
  for (const isLost of [false, true]) {
    auditor = new Auditor('first', 0)
    const [one, two] = [new Leader(1), new Leader(2)]
    thrice(() => one.report([0]).send())
    thrice(() => two.report([0]).send())
    if (isLost) one.report([0], { tag: 'back' }).evidence()
    thrice(() => one.report([0], { tag: 'back' }).send())
    assert.equal(found(), [])
  }
})

test('stamps from before a restart prove nothing', () => {
  const [one, two] = [new Leader(1), new Leader(2)]
  thrice(() => one.report([0]).send())
  const [early, late] = [1, 2].map(() => one.report([0]).evidence())
  restart()
  auditor.observe(early, 0)
  thrice(() => two.report([0]).send())
  auditor.observe(late, 0)
  assert.equal(found(), [])
})

test('a shard that moves while its leaders switch between two archives is no overlap', () => {
  for (let choices = 0; choices < 256; choices++) {
    const auditors = ['one', 'other'].map(run => new Auditor(run, 0))
    const leaders = [new Leader(1), new Leader(2)]
    for (let step = 0; step < 8; step++) {
      const owner = Number(step === 3 || step === 4)
      auditor = auditors[(choices >> step) & 1]
      for (const [at, leader] of leaders.entries()) leader.report(at === owner ? [0] : []).send()
      assert.equal(found(), [], `${choices}`)
    }
  }
})

test('an audit that starts empty in an old cluster finds nothing, and misses nothing', () => {
  const [one, two] = [new Leader(1), new Leader(2)]
  thrice(() => one.report([0, 1, 2], { slot: 9_000 }).send())
  // The old archive is lost. These reports wait in the node's queue, with its stamps.
  const queued = one.report([0, 1, 2], { slot: 9_000 }).evidence()
  auditor = new Auditor('moved', 0)
  const moved = { config: 40, digest: 'forty' }
  thrice(() => two.report([2, 3], { slot: 500, ...moved }).send())
  auditor.observe(queued, 0)
  one.decide(9_001).send()
  thrice(() => one.report([0, 1], { slot: 9_001, ...moved }).send())
  assert.equal(summaryOf(auditor.report(0)), { status: 'clean', text: 'No violations found.' })
  assert.equal(counts('quorum'), { checked: 1, unseen: 0, open: 0 })
})

test('two clusters of one name, as during a restore, are not compared', () => {
  const [old, restored] = [new Leader(1), new Leader(1, 'other')]
  for (const leader of [old, restored]) leader.adopt(0, 'zero')
  thrice(() => {
    old.report([0]).send()
    restored.report([0], { digest: 'other' }).send()
  })
  assert.equal(found(), [])
})

test('an acknowledged overlap is opened again only if it continues', () => {
  const both = [new Leader(1), new Leader(2)]
  const overlap = () => thrice(() => both.map(leader => leader.report([0]).send()))
  overlap()
  thrice(() => both[0].report([0]).send())
  auditor.violations.acknowledge(1, 'admin', 0)
  thrice(() => both[0].report([0]).send())
  assert.is(counts('ownership').open, 0)
  overlap()
  assert.is(counts('ownership').open, 1)
})

test('a fork is found once a group connects its two histories, also across a restart', () => {
  new Leader(0, 'lost').adopt(1, 'a').send()
  new Leader(0, 'empty').adopt(1, 'b').adopt(2, 'c').adopt(5, 'd').adopt(1_005, 'e').send()
  const group = new Leader(1).adopt(1, 'a').send()
  assert.equal(found(), [])
  restart()
  group.adopt(2, 'c').send()
  assert.equal(found(), ['Configuration 1 has two different contents.'])
  auditor.violations.acknowledge(1, 'admin', 0)
  new Leader(2).adopt(1, 'b').send()
  assert.equal(counts('configuration'), { checked: 5, unseen: 2, open: 0 })
})

test('state comparisons and checksums count once, and differences are violations', () => {
  const leader = new Leader(1)
  const compared = { type: 'statesCompared', slot: 9, answered: [0, 1, 2] }
  leader.tell([[], [], [], [2]].map(different => ({ ...compared, different })))
  assert.is(leader.spans.length, 2)
  for (const shard of [1, 2, 3]) {
    const move = {
      config: 4,
      shard,
      to: 2,
      slot: 9,
      loggedMs: leader.context.wallMs,
      isLeader: true,
    }
    leader.tell(['handoffReleased', 'shardSwept'].map(type => ({ type, ...move })))
    const checksums = { source: 1, destination: shard }
    if (shard < 3)
      leader.tell([{ type: 'shardCompared', ...move, checksums, isEqual: shard === 1 }])
  }
  const batch = leader.evidence()
  thrice(() => auditor.observe(batch, 0))
  assert.equal(counts('state'), { checked: 4, unseen: 0, open: 1 })
  assert.equal(counts('handoff'), { checked: 2, unseen: 1, open: 1 })
  assert.equal(found(), [
    'Shard 2 changed on its way from group 1 to group 2 in configuration 4.',
    'Replicas of group 1 had different states at slot 9.',
  ])
})

test('an audit without recent reports is unknown, not clean', () => {
  assert.is(summaryOf(auditor.report(0)).status, 'unknown')
  new Leader(1).report([0]).send()
  assert.match(summaryOf(auditor.report(0)).text, 'No group reports 3 shards')
  assert.equal(
    [0, 60_000].map(ms => summaryOf(auditor.report(ms)).status),
    ['clean', 'unknown'],
  )
})

test('two archives together have seen what either has, and each slot counts once', () => {
  const both = [auditor, new Auditor('other', 0)]
  const leader = new Leader(1)
  // Many changes of archive. Slot 20 is lost, and 21 is sent to both.
  for (let slot = 1; slot <= 40; slot++) {
    const evidence = leader.decide(slot).evidence()
    const receivers = { 20: [], 21: both }[slot] ?? [both[(slot >> 1) % 2]]
    for (const one of receivers) one.observe(evidence, 0)
  }
  for (const [at, one] of both.entries()) {
    const move = { config: 4, shard: at, to: 2, slot: 9, loggedMs: 0, isLeader: true }
    leader.tell([
      { type: 'statesCompared', slot: 9, answered: [0, 1, 2], different: [2] },
      { type: 'shardCompared', ...move, checksums: { source: 1, destination: 1 }, isEqual: true },
    ])
    one.observe(leader.report([0, 1, 2, 3]).evidence(), 0)
    for (const { id } of one.report(0).violations) one.violations.acknowledge(id, 'admin', 0)
  }
  const reports = both.map(one => one.report(0))
  assert.match(summaryOf(reports[0]).text, /21 of 40 decisions could not be checked/)
  assert.ok(summaryOf(reports[0]).isPartial)
  for (const merged of [mergeAudits(...reports), mergeAudits(...reports.toReversed())]) {
    assert.equal(
      merged.checks.map(({ check, checked, unseen }) => `${check} ${checked} ${unseen}`),
      ['quorum 39 1', 'ownership 0 0', 'configuration 1 0', 'state 2 0', 'handoff 2 0'],
    )
    assert.equal(merged.logs.map(unseenText), ['1 slot missing (20)'])
    assert.not(summaryOf(merged).isPartial)
  }
})

test('malformed spans are no evidence', () => {
  for (const odd of [-1, 0.5, true, 'x'.repeat(600)]) {
    const leader = new Leader(1).decide(1, [0]).adopt(1, 'a').report([0])
    for (const span of leader.spans)
      Object.assign(span.attributes, { [ATTR.slot]: odd, [ATTR.config]: odd })
    assert.equal(leader.evidence(), [])
  }
  const leader = new Leader(1).report([0])
  leader.spans[0].events[0].attributes[ATTR.served] = '0-99999999999'
  leader.send()
  assert.is(counts('ownership').unseen, 4)
})

test('gaps, configurations and violations are bounded, and the counts stay right', () => {
  const leader = new Leader(1)
  for (let num = 1; num <= 1_500; num++) leader.decide(2 * num).adopt(num, 'a')
  leader.send()
  for (let gid = 2; gid < 62; gid++) new Leader(gid).decide(1, [0]).send()
  const { coverage, configurations, violations } = auditor.save()
  assert.equal(
    [coverage[0][1].gaps.length, configurations.contents.length, violations.omitted],
    [256, CONFIGS_MAX, 10],
  )
  assert.equal(counts('quorum'), { checked: 1_560, unseen: 1_499, open: VIOLATIONS_MAX })
})

test('a violation is saved at once, and a file that cannot be written or read is reported', () => {
  const folder = mkdtempSync(join(tmpdir(), 'audit-'))
  const services: AuditService[] = []
  const start = () => services[services.push(new AuditService(folder, () => undefined)) - 1]
  try {
    start().observe(new Leader(1).decide(1, [0]).evidence())
    const second = start()
    mkdirSync(join(folder, 'audit.json.new'))
    assert.is(second.acknowledge(1, 'admin')?.acknowledged?.by, 'admin')
    assert.match(second.report().problem, 'cannot be saved')
    writeFileSync(join(folder, 'audit.json'), '{"format":')
    assert.match(start().report().problem, 'audit.json.unreadable')
  } finally {
    for (const service of services) service.close()
    rmSync(folder, { recursive: true })
  }
})

test.run()
