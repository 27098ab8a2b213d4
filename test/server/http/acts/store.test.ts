import { appendFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ACTS_FILE, ActStore, HELD_LINES } from '../../../../server/http/acts/store.ts'

const test = suite("a shardmaster's store of acts")
let folder = ''
test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), 'acts-'))
})
test.after.each(() => rmSync(folder, { recursive: true, force: true }))

const lines = (from: number, count = 1) =>
  Array.from({ length: count }, (_, index) => {
    return { id: `${from + index}`, at: 1, who: 'ann', what: 'act', result: 'done' }
  })

function readAll(store: ActStore, cursor = '') {
  const all = []
  for (let page = store.after(cursor); ; page = store.after(page.cursor)) {
    if (page.lines.length === 0) return { all, cursor: page.cursor }
    all.push(...page.lines)
  }
}

test('each line outlasts a restart once, also after a crash in the middle of one', async () => {
  const first = new ActStore(folder)
  await Promise.all([first.add(lines(0, 2)), first.add(lines(1, 2))])
  appendFileSync(join(folder, ACTS_FILE), '{"id":"torn')
  await new ActStore(folder).add(lines(3))
  assert.equal(readAll(new ActStore(folder), readAll(first).cursor).all, lines(0, 4))
})

test('the oldest lines are cut off, and a reader goes on where it was', async () => {
  const store = new ActStore(folder)
  await store.add(lines(0, 2 * HELD_LINES - 1))
  const { cursor } = readAll(store)
  await store.add(lines(2 * HELD_LINES - 1, 2))
  assert.equal(readAll(store, cursor).all, lines(2 * HELD_LINES - 1, 2))
  assert.equal(readAll(new ActStore(folder)).all, lines(HELD_LINES + 1, HELD_LINES))
})

test('a line that the disk refuses is served, and saved when it is sent again', async () => {
  const store = new ActStore(folder)
  await store.add(lines(0))
  rmSync(folder, { recursive: true })
  assert.is((await store.add(lines(1)).catch(error => error)).code, 'ENOENT')
  assert.equal(readAll(store).all, lines(0, 2))
  mkdirSync(folder)
  await store.add(lines(1))
  assert.equal(readAll(new ActStore(folder)).all, lines(0, 2))
})

test.run()
