import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { FolderExtent } from '../../../../ops/procedures/backup/extent.ts'
import { ChainWriter } from '../../../../ops/procedures/backup/folder.ts'
import { fill, ORIGIN, put } from '../../../support/backup-files.ts'

const test = suite('the extent of a continuous backup')
let dir = ''
test.before(() => {
  dir = fs.mkdtempSync(join(tmpdir(), 'backup-extent-'))
})
test.after(() => fs.rmSync(dir, { recursive: true }))

const sizeOf = ({ path }: ChainWriter): number =>
  fs.readdirSync(path).reduce((sum, name) => sum + fs.statSync(join(path, name)).size, 0)

test("the extent follows new cuts and deletions, and omits another cluster's files", async () => {
  const write = async (chain: ChainWriter, at: number) =>
    fill(await chain.next(), [put('a', '1')], at)
  const [old, chain] = [new ChainWriter(dir, ORIGIN), new ChainWriter(dir, ORIGIN)]
  await write(new ChainWriter(dir, { ...ORIGIN, cluster: 'other' }), 500)
  await write(old, 1_000)
  const extent = new FolderExtent(dir)
  const cut = async (at: number, isFull = false) =>
    extent.add({ origin: ORIGIN, cut: { at }, written: await write(chain, at), isFull })

  await cut(2_000, true)
  assert.equal((await extent.measure()).to, 2_000)
  await cut(3_000)
  await cut(4_000)
  assert.deepEqual(await extent.measure(), {
    bytes: sizeOf(old) + sizeOf(chain),
    from: 1_000,
    to: 4_000,
  })

  fs.rmSync(old.path, { recursive: true })
  extent.invalidate()
  await cut(5_000)
  assert.deepEqual(await extent.measure(), { bytes: sizeOf(chain), from: 2_000, to: 5_000 })
})

test.run()
