// The file of a store as of one commit, read while the store goes on.

import fs from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  DATA_FILE,
  type FileImage,
  type LmdbStore,
  openLmdbStore,
} from '../../../../server/storage/lmdb/lmdb-store.ts'
import { list, numbered, put } from '../../../support/storage/both-stores.ts'

const test = suite('the image of a store')
const folder = fs.mkdtempSync(path.join(tmpdir(), 'shardglass-image-'))
const KEYS = 3_000
/** No multiple of a page, and less than the file's head. */
const PIECE_BYTES = 5_000

test.after(() => fs.rmSync(folder, { recursive: true }))

function open(name: string, isInRuns: boolean): Promise<LmdbStore> {
  const runs = isInRuns ? { isAlways: true, countMax: 3 } : {}
  const onFailure = (error: Error) => assert.unreachable(error.message)
  return openLmdbStore(path.join(folder, name), { mapBytes: 2 ** 30, onFailure, runs })
}

async function whole(image: FileImage): Promise<Buffer> {
  const pieces: Buffer[] = []
  for (let at = 0; at < image.bytes; at += PIECE_BYTES) {
    pieces.push(await image.read(at, Buffer.alloc(PIECE_BYTES)))
  }
  return Buffer.concat(pieces)
}

async function overwrite(store: LmdbStore, times: number): Promise<void> {
  for (let turn = 0; turn < times; turn++) {
    put(store, numbered(KEYS, String(turn).repeat(200)))
    await store.flush()
  }
}

for (const isInRuns of [false, true]) {
  const name = isInRuns ? 'runs' : 'tree'
  test(`a file image has all earlier writes, and none of the later ones (${name})`, async () => {
    const store = await open(name, isInRuns)
    try {
      const wanted = numbered(KEYS, 'a'.repeat(200))
      put(store, wanted)
      const image = await store.image()
      const { fileBytes, usedBytes } = store.usage()
      const before = await whole(image)
      await overwrite(store, 8)
      const after = await whole(image)
      image.close()
      // Before it is opened: LMDB trusts its file.
      assert.ok(before.subarray(0, 8_192).equals(after.subarray(0, 8_192)), 'its head stays')
      const changed = before.reduce((sum, byte, at) => sum + Number(byte !== after[at]), 0)
      assert.ok(changed <= fileBytes - usedBytes, `${changed} bytes have changed`)
      fs.mkdirSync(path.join(folder, `${name}-copy`))
      fs.writeFileSync(path.join(folder, `${name}-copy`, DATA_FILE), after)
      const copy = await open(`${name}-copy`, isInRuns)
      try {
        assert.ok(JSON.stringify(list(copy)) === JSON.stringify(wanted), 'it has these entries')
        await overwrite(copy, 5)
        assert.equal(list(copy), numbered(KEYS, '4'.repeat(200)))
      } finally {
        await copy.close()
      }
    } finally {
      await store.close()
    }
  })
}

test('once the image is closed, the file stops growing', async () => {
  const store = await open('closed', false)
  try {
    await overwrite(store, 1)
    const image = await store.image()
    await overwrite(store, 8)
    image.close()
    await overwrite(store, 2)
    const { fileBytes, usedBytes } = store.usage()
    await overwrite(store, 8)
    assert.ok(store.usage().fileBytes < fileBytes + 2 * usedBytes)
  } finally {
    await store.close()
  }
})

test.run()
