import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { brotliDecompressSync } from 'node:zlib'
import { suite } from 'uvu'
import {
  Compressor,
  decompressed,
  SKIPPED_MAX,
} from '../../../../ops/procedures/backup/compression.ts'

const test = suite('the compression of a backup')

test('incompressible content is a Brotli stream at every size, so earlier releases read it', async () => {
  for (const length of [0, 1, 2 ** 16, 2 ** 16 + 1, 270_000, 2 ** 20, 2 ** 20 + 1]) {
    const content = randomBytes(length)
    const payload = Buffer.concat(await new Compressor().payloadOf(content))
    assert.ok(brotliDecompressSync(payload).equals(content), `${length}`)
    assert.ok(decompressed(payload).equals(content), `${length}`)
    if (length > 2 ** 16) assert.ok(decompressed(payload).buffer === payload.buffer, 'no copy')
    assert.throws(() => decompressed(payload.subarray(0, -1)))
  }
})

test('compression resumes soon after incompressible blocks, and at once after a single one', async () => {
  const [noise, text] = [randomBytes(70_000), Buffer.alloc(70_000, 'text')]
  const missed: number[] = []
  for (let count = 1; count <= 50; count++) {
    const compressor = new Compressor()
    for (let n = 0; n < count; n++) await compressor.payloadOf(noise)
    let blocks = 0
    while (blocks < 99 && (await compressor.payloadOf(text)).includes(text)) blocks += 1
    missed.push(blocks)
  }
  assert.deepEqual([missed[0], Math.max(...missed)], [0, SKIPPED_MAX])
})

test.run()
