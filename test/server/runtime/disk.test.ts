// When a disk counts as full, and what replicas conclude from each other's vote histories.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { VoteFile } from '../../../server/node/vote-file.ts'
import { DiskMonitor, hasAmpleSpace } from '../../../server/runtime/disk/disk-monitor.ts'
import { SpaceGauge } from '../../../server/runtime/disk/space-gauge.ts'
import { VoteWitness } from '../../../server/runtime/disk/vote-witness.ts'
import { reservedBytes } from '../../../server/storage/reserve-file.ts'
import { Random } from '../../support/random.ts'
import { until } from '../../support/storage/wal-run.ts'

const test = suite('disk space and rollbacks')

function gauge(level: 'isFull' | 'isTight' = 'isFull') {
  const made = new SpaceGauge()
  const now = { reserveBytes: 100, freeBytes: 500, fileBytes: 1_000, usedBytes: 1_000 }
  Object.assign(now, { tailBytes: 0, runBytes: 0, layerBytes: 0, isBlocked: false })
  return change => {
    made.update(Object.assign(now, change))
    return made[level]
  }
}

test('the retained log shrinks with the store, and is given up on a tight disk', () => {
  const limits = []
  const retained = { bytes: 0, limit: limit => limits.push(limit) }
  const dir = mkdtempSync(join(tmpdir(), 'retention-'))
  for (const [usedBytes, reserveMib] of [
    [80e6, 0],
    [8e6, 0],
    [8e6, 2 ** 40],
  ]) {
    const space = { fileBytes: 80e6, usedBytes, tailBytes: 0, runBytes: 0, layerBytes: 0 }
    const store = { space: () => space, setLowOnSpace() {}, defragmentedBytes: 0 }
    const parts = { store, retained, wal: { stats: () => ({ bytes: 0 }) }, log() {}, onChange() {} }
    const monitor = new DiskMonitor({ dir, reserveMib, ...parts })
    monitor.start()
    monitor.stop()
  }
  rmSync(dir, { recursive: true })
  assert.equal(
    limits.map(({ wantedBytes, roomBytes }) => [wantedBytes, roomBytes > 0]),
    [
      [40e6, true],
      [4e6, true],
      [4e6, false],
    ],
  )
})

test('on an ample disk the reserve file grows with the log, up to the reserve', async () => {
  if (!hasAmpleSpace(tmpdir())) return console.log('\nSKIPPED: reserve: less than 2 GiB are free')
  const MIB = 1024 * 1024
  const dir = mkdtempSync(join(tmpdir(), 'reserve-'))
  const stats = { bytes: 2 * MIB, isFull: false, waiting: 0, writes: 0 }
  const space = { fileBytes: 0, usedBytes: 0, tailBytes: 0, runBytes: 0, layerBytes: 0 }
  const store = { space: () => space, setLowOnSpace() {}, defragmentedBytes: null }
  const retained = { bytes: 0, limit() {} }
  const monitor = new DiskMonitor({
    dir,
    reserveMib: 8,
    store,
    retained,
    wal: { stats: () => stats },
  })
  monitor.startedAt -= 60_000
  const settledMib = async () => {
    for (let check = 0; check < 10; check++) {
      monitor.start()
      monitor.stop()
      await until(() => !monitor.isGrowing)
    }
    return reservedBytes(dir) / MIB
  }
  try {
    assert.is(await settledMib(), 3)
    stats.bytes = 32 * MIB
    assert.is(await settledMib(), 8)
    stats.bytes = 2 * MIB
    assert.is(await settledMib(), 8, 'a restart with a small log gives none of it back')
  } finally {
    rmSync(dir, { recursive: true })
  }
})

test('a disk is full at its reserve, and has space again when deletes have freed pages', () => {
  const isFullAt = gauge()
  assert.not.ok(isFullAt({ freeBytes: 100 }))
  assert.ok(isFullAt({ freeBytes: 99 }))
  assert.ok(isFullAt({ usedBytes: 995 }), 'not for a few bytes')
  assert.not.ok(isFullAt({ usedBytes: 950 }))
  assert.ok(isFullAt({ runBytes: 30 }), 'compaction needs space too')
  assert.not.ok(isFullAt({ reserveBytes: 0 }))
  assert.ok(isFullAt({ isBlocked: true }))
})

test('a disk is tight at twice its reserve, counting what the store has yet to write', () => {
  const isTightAt = gauge('isTight')
  assert.not.ok(isTightAt({ freeBytes: 200 }))
  assert.ok(isTightAt({ layerBytes: 1 }))
  assert.ok(isTightAt({ freeBytes: 210 }), 'not for a few bytes')
  assert.not.ok(isTightAt({ usedBytes: 990 }))
  assert.not.ok(isTightAt({ freeBytes: 1, reserveBytes: 0 }))
})

test('the monitor reports a tight disk that is not full', () => {
  const dir = mkdtempSync(join(tmpdir(), 'tight-'))
  // These sizes dwarf the real free space.
  const space = { fileBytes: 0, usedBytes: 0, tailBytes: 1.5 * 2 ** 60, runBytes: 0, layerBytes: 0 }
  const levels = []
  const monitor = new DiskMonitor({
    dir,
    reserveMib: 2 ** 40,
    store: { space: () => space, setLowOnSpace() {}, defragmentedBytes: 0 },
    retained: { bytes: 0, limit() {} },
    wal: { stats: () => ({ bytes: 0 }) },
    onChange: level => levels.push(level),
  })
  monitor.start()
  monitor.stop()
  rmSync(dir, { recursive: true })
  assert.equal(levels, [{ isFull: false, isTight: true }])
})

test('free pages stop counting when the file grows into the reserve in spite of them', () => {
  const isFullAt = gauge()
  assert.not.ok(isFullAt({ freeBytes: 45, usedBytes: 500 }))
  assert.ok(isFullAt({ freeBytes: 30, usedBytes: 515, fileBytes: 1_015 }))
  assert.not.ok(isFullAt({ usedBytes: 400 }))
})

/** Three replicas that have met. `disk` is what a snapshot of a volume holds. */
function group() {
  const all = [0, 1, 2].map(replica => {
    const self = { gid: 1, replica, incarnation: `a${replica}` }
    return { self, disk: { count: 0, records: 0, votes: undefined }, isReady: false, lost: [] }
  })
  const start = node => {
    const { disk, self } = node
    disk.count += 1
    node.witness = new VoteWitness({
      ...disk,
      self,
      file: { read: () => disk.votes, write: votes => Object.assign(disk, { votes }) },
      send: (_, message) => {
        for (const peer of node.listeners ?? []) peer.witness.onMessage(self, message)
      },
      isReady: () => node.isReady,
      onLostWrites: ({ replica }) => node.lost.push(replica),
    })
  }
  const admits = (node, peer) => node.witness.admits(peer.self, peer.witness.histories())
  const vote = (node, ...listeners) => {
    node.listeners = listeners
    node.disk.records += 1
    node.witness.onDurable(node.disk.records)
    node.witness.onVoted()
  }
  all.forEach(start)
  for (const node of all) for (const peer of all) if (peer !== node) admits(node, peer)
  return { all, start, admits, vote }
}

/** Only `witness` saw the vote that `restored` has forgotten. */
function afterRollback() {
  const made = group()
  const [witness, absent, restored] = made.all
  const snapshot = { ...restored.disk }
  made.vote(restored, witness)
  restored.disk = snapshot
  made.all.forEach(made.start)
  return { ...made, witness, absent, restored }
}

test('replicas that vote at different times report next at the same time', () => {
  const { all, vote } = group()
  const { hrtime } = process
  const { setTimeout } = globalThis
  const dueMs = []
  try {
    for (const [replica, ms] of [10, 45, 80].entries()) {
      process.hrtime = () => [0, ms * 1e6]
      globalThis.setTimeout = (_, delayMs) => ({ unref: () => dueMs.push(ms + delayMs) })
      vote(all[replica])
    }
  } finally {
    process.hrtime = hrtime
    globalThis.setTimeout = setTimeout
  }
  assert.equal(dueMs, [100, 100, 100])
})

test('a snapshot of a running replica is rejected by a peer that saw it vote later', () => {
  const { admits, witness, absent, restored } = afterRollback()
  assert.ok(admits(absent, restored))
  assert.not.ok(admits(witness, restored))
  assert.ok(admits(witness, absent))
  assert.equal(witness.lost, [])
})

test('a witness that returns too late reports lost writes, whichever peer it meets', () => {
  for (const first of ['absent', 'restored']) {
    const made = afterRollback()
    const { admits, vote, start, witness, absent, restored } = made
    admits(absent, restored)
    for (let count = 0; count < 5; count++) vote(restored, absent)
    start(restored)
    assert.ok(admits(made[first], witness))
    assert.ok(admits(witness, made[first]))
    assert.equal([witness.lost, absent.lost, restored.lost], [[2], [], []])
  }
})

test('a witness in a working group keeps its data, also in a later election', () => {
  const { admits, vote, witness, absent, restored } = afterRollback()
  admits(absent, restored)
  vote(restored, absent)
  witness.isReady = true
  assert.not.ok(admits(witness, restored))
  witness.isReady = false
  assert.ok(admits(witness, absent))
  assert.equal(witness.lost, [])
})

test('of two peers that saw different starts of a directory, only the one left behind is rejected', () => {
  const { all, admits, vote, start } = group()
  const [witness, absent, restored] = all
  const snapshot = { ...restored.disk }
  for (const peer of [witness, absent]) {
    restored.disk = { ...snapshot }
    start(restored)
    admits(peer, restored)
    vote(restored, peer)
  }
  admits(absent, witness)
  admits(witness, restored)
  assert.equal([witness.lost, absent.lost], [[2], []])
})

test('restarts, power cuts and late handshakes raise no alarm', () => {
  const random = new Random(1, 'power cuts')
  const { all, start, vote } = group()
  const said = all.map(() => ['torn'])
  for (let step = 0; step < 3_000; step++) {
    const node = random.pick(all)
    const peer = random.pick(all.filter(other => other !== node))
    const earlier = said[node.self.replica]
    if (random.chance(0.5)) vote(node, peer)
    // The log keeps what was durable, but the unsynced histories may be of any age.
    const isCut = random.chance(0.1)
    if (isCut) node.disk.votes = random.pick(earlier)
    if (isCut || random.chance(0.1)) start(node)
    earlier.push(node.witness.histories())
    assert.ok(peer.witness.admits(node.self, random.pick(earlier.slice(-5))), `step ${step}`)
    assert.equal(peer.lost, [], `step ${step}`)
  }
})

test('a torn file of histories counts as none', () => {
  const dir = mkdtempSync(join(tmpdir(), 'votes-'))
  const reopen = (...texts) => {
    const file = new VoteFile(dir)
    const found = file.read()
    for (const text of texts) file.write(text)
    file.close()
    return found
  }
  assert.is(reopen('[1234567]', '[19]'), undefined)
  assert.is(reopen(), '[19]')
  const path = join(dir, 'votes')
  writeFileSync(path, readFileSync(path, 'latin1').replace('[19]', '[29]'))
  assert.is(reopen(), undefined)
  rmSync(dir, { recursive: true })
})

test.run()
