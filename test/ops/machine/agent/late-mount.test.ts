// Every write into a data folder, after a volume has taken the place of the folder that was opened.

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { Directories } from '../../../../ops/machine/agent/directories.ts'
import { VolumeFile } from '../../../../ops/machine/agent/founding/volume-file.ts'
import { Volume } from '../../../../ops/machine/agent/served/volume.ts'
import { StateFile } from '../../../../ops/machine/agent/state-file.ts'
import { openDataDirectory } from '../../../../server/node/identity.ts'
import { markInUse } from '../../../../server/process/crash-streak.ts'
import { isTransient } from '../../../../server/process/transient.ts'
import { clearPendingRecovery } from '../../../../server/runtime/forced-recovery.ts'
import { quarantineDirectory, quarantineStore } from '../../../../server/runtime/quarantine.ts'
import { commitDraft, createFile, replaceFile } from '../../../../server/storage/atomic-file.ts'
import { nodeWalFiles } from '../../../../server/storage/log/files.ts'
import { pinFolder } from '../../../../server/storage/pinned-folder.ts'
import { growReserve, shrinkReserve } from '../../../../server/storage/reserve-file.ts'

const test = suite('a volume that is mounted late')
const NO_SERVICES = { archive: null, dashboard: null }
const MARKER = { owner: 'a'.repeat(16), replica: 0, since: 1, epoch: 0 }
const log = () => {}
let folder = ''
const at = (path: string) => join(folder, path)

test.before.each(() => {
  folder = fs.mkdtempSync(join(tmpdir(), 'late-mount-'))
  fs.mkdirSync(at('data'), { mode: 0o700 })
})
test.after.each(() => fs.rmSync(folder, { recursive: true }))

/** Puts a folder with these files in the place of `data`. */
function mount(files: readonly string[]): void {
  fs.renameSync(at('data'), at('hidden'))
  for (const path of files) {
    fs.mkdirSync(join(at('data'), path, '..'), { recursive: true })
    fs.writeFileSync(join(at('data'), path), '{"id":"of the volume","replica":1}')
  }
}

function contents(): object {
  const paths = fs.readdirSync(folder, { recursive: true }).sort()
  const read = path => fs.statSync(at(path)).isFile() && fs.readFileSync(at(path), 'latin1')
  return Object.fromEntries(paths.map(path => [path, read(path)]))
}

async function assertRefused(writes: Record<string, () => unknown>): Promise<void> {
  const before = contents()
  for (const [name, write] of Object.entries(writes)) {
    await assert.rejects(async () => await write(), /has changed/, name)
    assert.deepEqual(contents(), before, name)
  }
}

test('an agent changes nothing on it', async () => {
  const volume = new Volume(folder)
  const unpin = pinFolder(at('data'))
  const [founding, state] = [new VolumeFile(at('data')), new StateFile(folder)]
  const directories = new Directories(at('data'))
  assert.equal(state.isForeign, false)
  mount(['founding.json', 'agent.json', 'kv1/assigned.json', 'reserve', 'draft'])
  const [found] = directories.list()
  await assertRefused({
    'the founding': () => founding.save({ ...founding.volume, stage: 'accepted' }),
    'the orders': () => state.save(NO_SERVICES),
    'the credentials': () => volume.write({ 'machine.json': '{}' }),
    'a new directory': () => directories.create(2, MARKER),
    'a marker': () => directories.mark(found.path, MARKER),
    'setting aside': () => directories.setAside(found),
    'a deletion': () => directories.discard(found),
    'any file': () => replaceFile(at('data/cluster-tokens.json'), ''),
    'a new file': () => createFile(at('data/token'), ''),
    'a draft': () => commitDraft(at('data/draft'), at('data/agent.json')),
    'a larger reserve': () => growReserve(at('data'), 1),
    'a smaller reserve': () => shrinkReserve(at('data'), 0),
  })
  assert.deepEqual([founding.isStale, state.isForeign], [true, true])
  unpin()
})

test('a node changes nothing on it', async () => {
  const dir = at('data')
  const owner = { cluster: 'c', gid: 1, replica: 0, kind: 'shardkv' } as const
  const { logDir, storeDir, release } = await openDataDirectory({ dir, ...owner })
  const [files, use] = [nodeWalFiles(logDir), markInUse(dir, log)]
  mount(['identity.json', 'goes-on-alone', 'log/1', 'store/data.mdb'])
  const before = contents()
  use.clear()
  assert.deepEqual(contents(), before)
  await assertRefused({
    'a new segment': () => files.open('2', 'create'),
    'an existing segment': () => files.open('1', 'existing'),
    'a recycled segment': () => files.rename('1', 'spare'),
    'a trimmed segment': () => files.remove('1'),
    'a quarantined store': () => quarantineStore(storeDir),
    'a quarantined directory': () => quarantineDirectory(dir, 'rolledBack'),
    'the end of a recovery': () => clearPendingRecovery(dir),
  })
  assert.throws(() => files.remove('1'), isTransient)
  await release()
  files.remove('1')
})

test('an identity that is copied into the same folder is not overwritten either', async () => {
  const founding = new VolumeFile(at('data'))
  const accept = () => founding.save({ ...founding.volume, stage: 'accepted' })
  fs.writeFileSync(at('data/founding.json'), 'of the volume')
  await assertRefused({ 'over a founding': accept })
  fs.rmSync(at('data/founding.json'))
  const state = new StateFile(folder)
  fs.writeFileSync(at('data/agent.json'), '{"id":"of the volume"}')
  await assertRefused({ 'beside an id': accept, 'over an id': () => state.save(NO_SERVICES) })
})

test('an agent keeps its data when an empty volume hides it', async () => {
  const unpin = pinFolder(at('data'))
  const state = new StateFile(folder)
  mount(['lost+found/none'])
  assert.equal(state.isForeign, false)
  await assert.rejects(state.save(NO_SERVICES), /is gone: check the mount/)
  unpin()
})

test.run()
