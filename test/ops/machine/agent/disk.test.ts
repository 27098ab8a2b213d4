import { rejects } from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Directories } from '../../../../ops/machine/agent/directories.ts'
import { StateFile } from '../../../../ops/machine/agent/state-file.ts'
import { withOrders } from '../../../../server/shardmaster/fleet/agent-plan.ts'

const test = suite("an agent's files")
const FIRST = { replicas: [], services: ['archive'], replaces: null, shardmasters: ['https://a:1'] }
const NO_SERVICES = { archive: null, dashboard: null }
const MARKER = { owner: 'a'.repeat(16), replica: 2, since: 5, epoch: 0 }
let folder = ''
const at = (path: string) => join(folder, path)

test.before.each(() => {
  folder = fs.mkdtempSync(join(tmpdir(), 'agent-'))
  fs.mkdirSync(at('data'))
})
test.after.each(() => fs.rmSync(folder, { recursive: true }))

function write(path: string, value: unknown): void {
  fs.mkdirSync(join(at(path), '..'), { recursive: true })
  fs.writeFileSync(at(path), typeof value === 'string' ? value : JSON.stringify(value))
}

function admit(file: StateFile): void {
  const address = { name: 'a', host: 'a', basePort: 4100, zone: '' }
  const replicas = [{ gid: 1, replica: 0, since: 3, order: 'run', founders: null }]
  const record = {
    ...{ ...address, id: file.state.id, state: 'active', isFilled: true, successor: null },
    ...{ drainedUntil: 0, replicas, services: [], epoch: 0, revision: 3 },
  }
  const assignment = { record, groups: { 0: ['https://a:1'] }, services: NO_SERVICES, retired: [] }
  file.state = withOrders(file.state, { type: 'assigned', assignment })
}

test('the id, the orders and a refusal outlast a restart', async () => {
  const file = new StateFile(folder)
  admit(file)
  file.state = withOrders(file.state, { type: 'refused', reason: 'retired' })
  await file.save({ archive: 'https://a:2', dashboard: null })
  assert.equal(new StateFile(folder).state, file.state)
  const services = JSON.parse(fs.readFileSync(at('data/services.json'), 'utf8'))
  assert.equal(services, { archive: 'https://a:2', dashboard: null })
})

test('a first start is saved with the data, and counts only until the machine is admitted', async () => {
  new StateFile(folder, FIRST)
  const file = new StateFile(folder, { ...FIRST, services: [] })
  assert.equal(file.state.firstStart, FIRST)
  admit(file)
  await file.save(NO_SERVICES)
  assert.is(new StateFile(folder, FIRST).state.firstStart, null)
})

test('a disk that takes no writes keeps the id, and the save succeeds later', async () => {
  const file = new StateFile(folder)
  fs.symlinkSync('/dev/full', at('data/agent.json.new'))
  admit(file)
  await rejects(file.save(NO_SERVICES), /ENOSPC/)
  assert.is(new StateFile(folder).state.id, file.state.id)
  fs.rmSync(at('data/agent.json.new'))
  await file.save(NO_SERVICES)
  assert.equal(new StateFile(folder).state, file.state)
})

test('an id that cannot be saved is not used', () => {
  fs.mkdirSync(at('data/agent.json.new'))
  assert.throws(() => new StateFile(folder), /cannot write .*agent\.json/)
})

test('a damaged state is refused, and a vanished one is not written again', async () => {
  const file = new StateFile(folder)
  write('data/agent.json', '{"format": 1')
  assert.throws(() => new StateFile(folder), /cannot read .*agent\.json/)
  fs.rmSync(at('data/agent.json'))
  admit(file)
  await rejects(file.save(NO_SERVICES), /check the mount/)
  assert.not(fs.existsSync(at('data/agent.json')))
})

test('directories are known by their marker, or by their identity if they are older', async () => {
  const directories = new Directories(at('data'))
  await directories.create(1, MARKER)
  write('data/shardmaster/identity.json', { replica: 1 })
  write('data/kv2/assigned.json', 'damaged')
  for (const other of ['kv3/empty', 'kv1.bak/identity.json', 'archive/identity.json'])
    write(`data/${other}`, { replica: 0 })
  assert.equal(
    directories.list().map(({ gid, replica, since, owner }) => [gid, replica, since, owner]),
    [
      [1, 2, 5, MARKER.owner],
      [2, 0, 0, 'unknown'],
      [0, 1, 0, null],
    ],
  )
})

test('deleting a directory keeps what its replica has quarantined', async () => {
  const directories = new Directories(at('data'))
  await directories.create(1, MARKER)
  const quarantined = ['lost-writes-2', 'old-1', 'store-differed-3']
  for (const name of [...quarantined, 'log', 'store']) write(`data/kv1/${name}/file`, name)
  const name = relative(at('data/set-aside'), await directories.setAside(directories.list()[0]))
  const [aside] = directories.list()
  assert.equal([aside.gid, aside.since, aside.isSetAside], [1, 5, true])
  assert.is(directories.countKept(), 0)
  await directories.discard(aside)
  assert.is(directories.countKept(), 1)
  assert.equal(directories.list(), [])
  await directories.purge()
  const left = fs.readdirSync(at('data'), { recursive: true }).filter(path => path.endsWith('file'))
  assert.equal(
    left.sort(),
    quarantined.map(kept => `kept/${name}/${kept}/file`),
  )
})

test.run()
