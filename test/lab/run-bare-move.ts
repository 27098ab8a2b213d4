// npm run lab -- bare-move [MEGABYTES]: the pace that no move can pass on this machine. Six
// processes do only what its replicas must: three log each part and put it into LMDB, three delete it there, and one of
// these reads it first. There is no network, no agreement, no checksum, and no room is made ahead.

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { openLmdbFile } from '../../server/storage/lmdb/file.ts'
import { diskPace, idleFromNow } from './load/headroom.ts'

const ROLES = ['take', 'take', 'take', 'read', 'give', 'give']
const VALUE = Buffer.alloc(1_000, 'v')
const PART = Buffer.alloc(1_000_000, 'v')
/** Of a round of the store, and of the log's file. */
const ROUND_PARTS = 8
const ROUND_KEYS = (ROUND_PARTS * PART.length) / VALUE.length
const DISK_MB = 2_000

const [megabytes = '400', role, dir = ''] = process.argv.slice(2)
const rounds = Math.ceil(Number(megabytes) / ROUND_PARTS)

function logRound(fd: number): void {
  for (let part = 0; part < ROUND_PARTS; part++) {
    fs.writeSync(fd, PART, 0, PART.length, part * PART.length)
    fs.fdatasyncSync(fd)
  }
}

async function replica(): Promise<void> {
  const [tree] = openLmdbFile({ dir, mapBytes: 2 ** 36 }).states
  const log = fs.openSync(join(dir, 'log'), 'w')
  const each = (change: (key: string) => unknown, before = (): void => undefined): void => {
    for (let round = 0; round < rounds; round++) {
      before()
      tree.transactionSync(() => {
        for (let key = 0; key < ROUND_KEYS; key++) change(`key ${1e9 + round * ROUND_KEYS + key}`)
      })
    }
  }
  const put = (key: string) => tree.putSync(key, VALUE)
  if (role !== 'take') each(put)
  process.send?.('ready')
  await once(process, 'message')
  if (role === 'take') each(put, () => logRound(log))
  else each(key => (role === 'give' || tree.getBinaryFast(key)) && tree.removeSync(key))
  process.send?.('done')
}

function heardFrom(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    child.once('message', resolve)
    child.once('close', code => reject(new Error(`a replica has ended with ${code}`)))
  })
}

async function measure(): Promise<void> {
  const folder = fs.mkdtempSync(join(tmpdir(), 'shardglass-bare-'))
  const children = ROLES.map((one, index) =>
    fork(fileURLToPath(import.meta.url), [megabytes, one, join(folder, String(index))]),
  )
  try {
    await Promise.all(children.map(heardFrom))
    const [idle, startedAt] = [idleFromNow(), performance.now()]
    for (const child of children) child.send('go')
    await Promise.all(children.map(heardFrom))
    const pace = (1_000 * rounds * ROUND_PARTS) / (performance.now() - startedAt)
    console.log(`${pace.toFixed(0)} MB/s, with the cores ${(100 * idle()).toFixed(0)} % idle`)
    console.log(`the disk writes ${(await diskPace(folder, DISK_MB)).toFixed(0)} MB/s`)
  } finally {
    for (const child of children) child.kill()
    fs.rmSync(folder, { recursive: true, force: true })
  }
}

await (role === undefined ? measure() : replica())
