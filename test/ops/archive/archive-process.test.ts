import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { getPriority, tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Found } from '../../../ops/archive/client.ts'
import { changeTokens, readTokens } from '../../../server/credentials/tokens-file.ts'
import { until } from '../../support/cluster/cluster.ts'
import { ArchiveProcess } from '../../support/traces/archive-process.ts'
import {
  instanceSpan,
  jsonBody,
  nodeResource,
  protobufBody,
} from '../../support/traces/archive-spans.ts'

const test = suite('archive process')
let folder = ''
let archive: ArchiveProcess | null = null

test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), 'archive-'))
})
test.after.each(async () => {
  await archive?.close()
  archive = null
  rmSync(folder, { recursive: true, force: true })
})

const resource = nodeResource(1, 0)

/** A batch as an exporter sends it: 50 instances from a slot on. */
function batch(slot: number) {
  const startMicros = Date.now() * 1000
  return Array.from({ length: 50 }, (_, at) =>
    instanceSpan({ slot: slot + at, startMicros: startMicros + at, resource }),
  )
}

function valueIn<T>(found: Found<T>): T {
  if (found.type === 'found') return found.value
  throw new Error(JSON.stringify(found))
}

/** Slots of all instances that are there, by pages. */
async function storedSlots(from: ArchiveProcess): Promise<ReadonlySet<number>> {
  const slots = new Set<number>()
  let before: string | null | undefined
  while (before !== null) {
    const page = { limit: 1_000, ...(before === undefined ? {} : { before }) }
    const { instances, next } = valueIn(await from.client.instances(page))
    for (const { slot } of instances) {
      assert.not(slots.has(slot), `slot ${slot} twice`)
      slots.add(slot)
    }
    before = next
  }
  return slots
}

/** Four exporters that send until the archive answers no more; what was acknowledged. */
async function sendUntilItIsGone(
  to: ArchiveProcess,
  firstSlot: number,
): Promise<readonly number[]> {
  const acknowledged: number[] = []
  let slot = firstSlot
  const exporter = async (type: 'json' | 'protobuf'): Promise<void> => {
    for (;;) {
      const first = slot
      slot += 50
      const spans = batch(first)
      const body = type === 'json' ? jsonBody(spans) : protobufBody(spans)
      const answer = await to.post(body, { type })
      if (answer.type === 'failed') return
      assert.is(answer.status, 200, answer.body.toString())
      acknowledged.push(first)
    }
  }
  await Promise.all([
    exporter('json'),
    exporter('protobuf'),
    exporter('json'),
    exporter('protobuf'),
  ])
  return acknowledged
}

test('kill -9 in the middle of writes loses no acknowledged batch, three times in a row', async () => {
  archive = new ArchiveProcess(folder)
  const running = archive
  const acknowledged: number[] = []
  for (const round of [1, 2, 3]) {
    await running.start()
    const sending = sendUntilItIsGone(running, round * 1_000_000)
    // In the middle: some batches are acknowledged, others under way.
    while (valueIn(await running.client.status()).fates.stored < 2_000 * round) await turn()
    await running.end('SIGKILL')
    acknowledged.push(...(await sending))
    assert.ok(acknowledged.length >= 20 * round)
  }
  await running.start()
  const slots = await storedSlots(running)
  for (const first of acknowledged) {
    for (let slot = first; slot < first + 50; slot++) assert.ok(slots.has(slot), `slot ${slot}`)
  }
})

test('a batch whose answer was lost is sent again, and is there once', async () => {
  archive = new ArchiveProcess(folder)
  await archive.start()
  const body = protobufBody(batch(1))
  await archive.post(body, { type: 'protobuf' })
  await archive.end('SIGKILL')
  await archive.start()
  const again = await archive.post(body, { type: 'protobuf' })
  assert.is(again.type === 'answer' && again.status, 200)
  const { spans, fates } = valueIn(await archive.client.status())
  assert.equal([spans, fates.duplicate], [50, 50])
  await archive.end('SIGTERM')
  assert.match(archive.output, /stopped/)
})

test('a token that is issued or withdrawn while the archive runs counts without a restart', async () => {
  archive = new ArchiveProcess(folder)
  const running = archive
  await running.start()
  const tokens = join(folder, 'tokens.json')
  const status = async () => (await running.client.status()).type
  assert.is(await status(), 'found')
  const [before] = readTokens(tokens)
  changeTokens(tokens, () => [])
  await until('the reader to be refused', async () => (await status()) !== 'found')
  changeTokens(tokens, () => (before === undefined ? [] : [before]))
  await until('the reader to be let in', async () => (await status()) === 'found')
})

test('only the writer runs at a lower priority than replicas, so queries work on a full CPU', async () => {
  archive = new ArchiveProcess(folder)
  await archive.start()
  const { pid } = archive
  assert.is(getPriority(pid), getPriority())
  if (process.platform !== 'linux') return
  const threads = readdirSync(`/proc/${pid}/task`).map(Number)
  if (getPriority() < 10) assert.is(threads.filter(one => getPriority(one) === 10).length, 1)
})

test('a second archive in the same folder refuses to start, and the first goes on', async () => {
  archive = new ArchiveProcess(folder)
  await archive.start()
  const second = new ArchiveProcess(folder)
  try {
    await second.start()
    assert.unreachable('it started')
  } catch (error) {
    assert.match(String(error), /refuses to start .*another archive is using the directory/)
  } finally {
    await second.close()
  }
  const answer = await archive.post(protobufBody(batch(1)), { type: 'protobuf' })
  assert.is(answer.type === 'answer' && answer.status, 200)
})

test('a full disk refuses batches, keeps what it has, and goes on when there is space', async () => {
  const small = join(folder, 'small')
  mkdirSync(small)
  const mounted = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=24m', 'tmpfs', small])
  if (mounted.status !== 0) {
    console.log('\nSKIPPED: a full disk under the archive (mounting a small tmpfs needs root)')
    return
  }
  try {
    archive = new ArchiveProcess(folder, { data: join(small, 'data') })
    await archive.start()
    await fillsAndGoesOn(archive, join(small, 'ballast'))
  } finally {
    await archive?.close()
    spawnSync('umount', ['-l', small])
  }
})

async function fillsAndGoesOn(running: ArchiveProcess, ballast: string): Promise<void> {
  writeFileSync(ballast, Buffer.alloc(18 * 1024 * 1024))
  const acknowledged: number[] = []
  let slot = 1
  let refusal = await running.post(protobufBody(batch(slot)), { type: 'protobuf' })
  while (refusal.type === 'answer' && refusal.status === 200) {
    acknowledged.push(slot)
    slot += 50
    assert.ok(slot < 200_000, 'it never fills')
    refusal = await running.post(protobufBody(batch(slot)), { type: 'protobuf' })
  }
  assert.ok(refusal.type === 'answer')
  assert.is(refusal.status, 503, refusal.body.toString())
  assert.match(refusal.body.toString(), /no-room/)
  assert.is(refusal.headers['retry-after'], '5')
  assert.is(valueIn(await running.client.status()).refusing, 'the disk is full')
  assert.is((await storedSlots(running)).size, acknowledged.length * 50, 'it answers all the same')
  rmSync(ballast)
  const later = await running.post(protobufBody(batch(slot)), { type: 'protobuf' })
  assert.is(later.type === 'answer' && later.status, 200)
  acknowledged.push(slot)
  await running.end('SIGKILL')
  await running.start()
  const slots = await storedSlots(running)
  for (const first of acknowledged) assert.ok(slots.has(first) && slots.has(first + 49))
}

function turn(): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, 5))
}

test.run()
