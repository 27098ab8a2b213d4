// The copy that a source has kept of a shard is saved as a directory before the shard comes back.

import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { KeptCopySaver } from '../../../server/runtime/disk/kept-copy-saver.ts'
import { OfflineState } from '../../../server/runtime/disk/offline-state.ts'
import { lostWritesIn } from '../../../server/runtime/quarantine.ts'
import { DirectedShards } from '../../support/core/directed-shards.ts'

const test = suite('saving the kept copy of a shard')
const root = mkdtempSync(join(tmpdir(), 'kept-copy-'))
test.after(() => rmSync(root, { recursive: true }))

/** The keys of shard 0, whose values take several slices. */
const KEYS = ['d', 'h', 'l', 'p']
const large = (text: string) => text.repeat(300_000)

/** Group 1 keeps its copy of shard 0, group 2 overwrites a key, and the shard is to come back. */
function keepAndRecall(world: DirectedShards, value: string): void {
  for (const key of KEYS) world.put(1, key, large(value))
  world.settle()
  const { num: config } = world.configure(2, 1, 2, 2)
  for (let turn = 0; world.phases(1)[0] !== 'releasing'; turn++) {
    assert.ok(turn < 1_000, 'it is released')
    world.skip(50)
    for (const gid of [1, 2]) {
      world.sync(gid)
      world.tell(gid)
    }
    world.deliver()
  }
  world.decide(1, { type: 'retain', config, shard: 0 })
  world.put(2, 'd', 'new')
  world.configure(1, 1, 2, 2)
  world.pass(3_000)
}

function rig() {
  const world = new DirectedShards(2, {}, () => RULES.length - 1)
  const dir = mkdtempSync(join(root, 'data-'))
  writeFileSync(join(dir, 'identity.json'), '{"cluster":"test","gid":1}')
  const seen = { spareBytes: 1e9, errors: [], saved: [] }
  const newSaver = () =>
    new KeptCopySaver({
      dir,
      store: world.life(1).store,
      copies: world.life(1).machine.guardKeptCopies(),
      spareBytes: () => seen.spareBytes,
      log: (_level, _text, { reason }) => seen.errors.push(reason),
      onSaved: path => seen.saved.push(path),
    })
  const saver = newSaver()
  world.configure(1, 1, 2, 2)
  world.settle()
  world.put(1, 'e', 'another shard')
  keepAndRecall(world, 'a')
  return { world, dir, seen, saver, newSaver }
}

async function contentOf(dir: string) {
  const state = await OfflineState.open(dir)
  const keys = [...state.keys('')].map(({ key, value }) => [key, Buffer.from(value).toString()])
  await state.close()
  return keys
}

test('a shard comes back only once its kept copy is saved, each time', async () => {
  const { world, dir, seen, saver } = rig()
  for (const value of ['a', 'b']) {
    if (value === 'b') keepAndRecall(world, value)
    assert.is(world.phases(1)[0], 'kept')
    assert.is(world.read(2, 'd'), 'ok(new)')
    await saver.tick()
    world.pass(6_000)
    assert.is(world.read(1, 'd'), 'ok(new)')
    assert.equal(
      await contentOf(seen.saved.at(-1)),
      KEYS.map(key => [key, large(value)]),
    )
  }
  assert.equal([lostWritesIn(dir), seen.errors], [seen.saved, []])
})

test('on a disk without room the move waits, and the log says why', async () => {
  const { world, dir, seen, saver } = rig()
  seen.spareBytes = 1_000_000
  await saver.tick()
  world.pass(6_000)
  assert.equal([world.phases(1)[0], readdirSync(dir)], ['kept', ['identity.json']])
  assert.match(seen.errors.join(), /needs \d+ bytes/)
  seen.spareBytes = 1e9
  await saver.tick()
  world.pass(6_000)
  assert.is(world.phases(1)[0], 'serving')
})

test('a stop leaves no half of a copy, and a restart does not save one twice', async () => {
  const { world, dir, seen, saver, newSaver } = rig()
  void saver.tick()
  await saver.stop()
  assert.equal([readdirSync(dir), seen.errors], [['identity.json'], []])
  for (let start = 0; start < 2; start++) {
    world.flush(1)
    world.restart(1)
    const next = newSaver()
    world.pass(1_000)
    assert.is(world.phases(1)[0], 'kept')
    await next.tick()
  }
  world.pass(6_000)
  assert.equal([world.phases(1)[0], seen.saved.length], ['serving', 1])
})

test('a copy that another leader has cleared meanwhile is not saved in part', async () => {
  const { world, dir, saver } = rig()
  const saving = saver.tick()
  world.decide(1, { type: 'config', config: world.configs.at(-1) })
  await saving
  assert.equal(readdirSync(dir), ['identity.json'])
})

test.run()
