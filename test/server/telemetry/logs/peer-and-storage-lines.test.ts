// Log lines that would repeat without a rate limit.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { PeerNote } from '../../../../server/network/transport.ts'
import type { Log } from '../../../../server/process/log.ts'
import { peerLines } from '../../../../server/telemetry/logs/peer-lines.ts'
import { RepeatFilter } from '../../../../server/telemetry/logs/repeat-filter.ts'
import { StorageLines } from '../../../../server/telemetry/logs/storage-lines.ts'

const test = suite('lines about peers and disks')
let now = 0
let lines: string[] = []
const log: Log = (level, text) => lines.push(`${level} ${text.split(':')[0]}`)

test.before.each(() => {
  now = 0
  lines = []
})

const refused = (status: number, says: string, from: string): PeerNote => {
  return { type: 'peerRefused', status, detail: '', says, wanted: '1/0', from }
}

test('a node that does not fit is named once in ten minutes, each kind by itself', () => {
  const { onNote, onDuplicate } = peerLines(log, new RepeatFilter(() => now))
  for (now = 0; now < 20 * 60_000; now += 1_000) {
    onNote(refused(421, '1/2', '10.0.0.2'))
    onNote(refused(403, '1/2', '10.0.0.2'))
    onNote({ type: 'refusedByPeer', status: 421, detail: 'x', peer: null, url: 'http://a' })
    onDuplicate(null)
  }
  assert.is(lines.length, 8)
  assert.is(new Set(lines).size, 4)
})

test('a node with two wrong settings logs both', () => {
  const { onNote } = peerLines(log, new RepeatFilter(() => now))
  for (const wanted of ['1/0', '0/0', '1/0']) {
    onNote({ type: 'peerRefused', status: 421, detail: '', says: '1/2', wanted, from: null })
  }
  assert.is(lines.length, 2)
})

test('under an agent no line blames an address flag, and those of a repair are no errors', () => {
  for (const status of [403, 404, 409, 421, 500]) {
    const { onNote } = peerLines((level, text) => lines.push(`${level} ${text}`), undefined, true)
    if (![404, 500].includes(status)) onNote(refused(status, '1/2', '10.0.0.2'))
    onNote({ type: 'refusedByPeer', status, detail: 'x', peer: null, url: 'http://a' })
  }
  assert.not.match(lines.join(), '--')
  const levels = lines.map(line => line.split(' ')[0]).join(' ')
  assert.is(levels, 'error error warn warn warn info info warn')
})

test('unknown peers fill neither the log nor the memory', () => {
  const { onNote } = peerLines(log, new RepeatFilter(() => now))
  for (let count = 0; count < 10_000; count++) onNote(refused(401, `1/${count}`, '10.0.0.9'))
  assert.is(lines.length, 1, 'whatever they call themselves')
  for (let count = 0; count < 10_000; count++) onNote(refused(401, '1/1', `10.0.0.${count}`))
  assert.is(lines.length, 64)
  onNote(refused(401, '?/?', '10.1.0.1'))
  assert.is(lines.length, 64, 'and a port scan is no replica')
})

test('a disk that fills says so once, and once when it has space', () => {
  const disk = new StorageLines(log, () => now)
  for (now = 0; now < 60_000; now += 1_000) disk.onFull(now % 2_000 === 0 ? 'log' : 'store')
  assert.equal(lines, ['error the disk is full'])
  disk.onWrite({ ms: 1 })
  assert.is(lines.length, 1, 'the store still waits')
  disk.onRound()
  disk.onRound()
  assert.equal(lines.slice(1), ['info disk space is available again'])
})

test('a slow disk is named once a minute', () => {
  const disk = new StorageLines(log, () => now)
  for (now = 0; now < 120_000; now += 1_000) disk.onWrite({ ms: now % 3_000 === 0 ? 800 : 5 })
  assert.equal(lines, Array(2).fill('warn the disk is slow'))
})

test.run()
