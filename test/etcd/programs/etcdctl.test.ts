// etcdctl, with a password. golden/same.txt holds what it prints both for the front and for etcd,
// and golden/own.txt the differences and refusals.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Child } from '../../support/cluster/child.ts'
import { startGuardedFront } from '../../support/etcd/programs.ts'
import { ETCDCTL, hasEtcd, startRealEtcd } from '../../support/etcd/real-etcd.ts'
import { replayGolden } from '../../support/golden.ts'
import { shell } from '../../support/languages.ts'
import { until } from '../../support/until.ts'

const test = suite('etcdctl')
const GOLDEN = join(import.meta.dirname, 'golden')

let folder = ''
let rig = null
let etcd = null
let children = []

test.before.each(async () => {
  folder = mkdtempSync(join(tmpdir(), 'shardglass-etcdctl-'))
  rig = await startGuardedFront()
  etcd = await startRealEtcd()
})

test.after.each(async () => {
  for (const child of children) await child.kill()
  children = []
  await etcd.stop()
  await rig.stop()
  rmSync(folder, { recursive: true })
  assert.equal(rig.faults, [])
})

function variablesOf({ url, user, password }) {
  return {
    PATH: `${dirname(ETCDCTL)}:${process.env.PATH}`,
    no_proxy: '*',
    ETCDCTL_ENDPOINTS: url,
    ETCDCTL_DIAL_TIMEOUT: '60s',
    ETCDCTL_COMMAND_TIMEOUT: '60s',
    ...(user && { ETCDCTL_USER: `${user}:${password}` }),
  }
}

/** The output and exit code of a command, without the client's log and what differs between runs. */
async function said(command: string, server = rig): Promise<string> {
  const output = await shell(`${command} || echo "exit $?"`, folder, variablesOf(server))
  return output
    .replace(/^\{"level".*\n/gm, '')
    .replaceAll(new URL(server.url).host, 'HOST:PORT')
    .replace(/\b3\.5\.\d+\b/g, '3.5.PATCH')
    .replace(/\b[0-9a-f]{10,16}\b/g, 'ID')
    .replace(/(took = |remaining\()[\d.]+\S?s/g, '$1TIME')
}

function start(args: readonly string[], server = rig): Child {
  const child = new Child(args[0]).run([ETCDCTL, ...args], variablesOf(server))
  children.push(child)
  return child
}

async function untilPrinted(child: Child, pattern: RegExp): Promise<void> {
  await until(`${pattern} from ${child.name}`, () => {
    if (pattern.test(child.output)) return true
    assert.ok(child.isRunning, child.output)
    return false
  })
}

function untilKeys(prefix: string, count: number): Promise<void> {
  const range = { key: `${prefix}/`, range_end: `${prefix}0` }
  const hasThem = async () => (await rig.etcd.call('Range', range)).kvs.length === count
  return until(`${count} keys below ${prefix}`, hasThem)
}

const step = hasEtcd('etcdctl') ? test : test.skip

step('ordinary commands print what they print for etcd', async () => {
  await replayGolden(join(GOLDEN, 'same.txt'), async command => {
    const output = await said(command)
    assert.is(output, await said(command, etcd), command)
    return output
  })
})

step('a refusal names what to use instead', async () => {
  await replayGolden(join(GOLDEN, 'own.txt'), said)
})

step('watch prints past and new changes once, across a move', async () => {
  await said('etcdctl put w/a 1')
  const watch = start(['watch', 'w/', '--prefix', '--prev-kv', '--rev', '1'])
  await untilPrinted(watch, /1\n$/)
  await rig.moved()
  await said('etcdctl put other 0; etcdctl put w/a 2; etcdctl del w/a')
  await untilPrinted(watch, /DELETE\n(.*\n){4}/)
  assert.is(watch.output, 'PUT\nw/a\n1\nPUT\nw/a\n1\nw/a\n2\nDELETE\nw/a\n2\nw/a\n\n')
})

step('a lock passes on in order: at its release, and when its holder is killed', async () => {
  const holders = []
  for (const count of [1, 2, 3]) {
    holders.push(start(['lock', 'job', '--ttl', '10']))
    await untilKeys('job', count)
  }
  const [first, second, third] = holders
  await untilPrinted(first, /^job\//)
  await rig.moved()
  assert.is(second.output + third.output, '')
  await first.kill('SIGINT')
  await untilPrinted(second, /^job\//)
  assert.is(third.output, '')
  await second.kill()
  await untilPrinted(third, /^job\//)
  await untilKeys('job', 1)
})

step('elect has one leader at a time, and a listener sees each', async () => {
  const first = start(['elect', 'boss', 'one'])
  await untilPrinted(first, /\none\n/)
  const second = start(['elect', 'boss', 'two'])
  const listener = start(['elect', 'boss', '--listen'])
  await untilKeys('boss', 2)
  await untilPrinted(listener, /\none\n/)
  await rig.moved()
  assert.is(second.output, '')
  await first.kill('SIGINT')
  await untilPrinted(second, /\ntwo\n/)
  await untilPrinted(listener, /^boss\/\w+\none\nboss\/\w+\ntwo\n$/)
})

for (const [method, args] of [
  ['Lock', ['lock', 'job']],
  ['Campaign', ['elect', 'job', 'recipe']],
]) {
  step(`${method} and etcdctl ${args[0]} exclude each other`, async () => {
    const contend = async () => {
      const { ID: lease } = await rig.etcd.call('LeaseGrant', { TTL: 600 })
      const { key, leader } = await rig.etcd.call(method, { name: 'job', lease })
      return key ?? leader.key
    }
    const key = await contend()
    const recipe = start(args)
    await untilKeys('job', 2)
    let isHeld = false
    const last = contend().then(() => {
      isHeld = true
    })
    await untilKeys('job', 3)
    assert.is(recipe.output, '')
    await rig.etcd.call('Unlock', { key })
    await untilPrinted(recipe, /^job\//)
    await untilKeys('job', 2)
    assert.not(isHeld)
    await recipe.kill('SIGINT')
    await last
  })
}

step('make-mirror copies from etcd into a keyspace, and back', async () => {
  for (const [from, to, prefix] of [
    [etcd, rig, 'in/'],
    [rig, etcd, 'out/'],
  ]) {
    const hasCopy = text => async () => (await said(`etcdctl get ${prefix} --prefix`, to)) === text
    await said(`etcdctl put ${prefix}old 1`, from)
    const login = to.user ? ['--dest-user', `${to.user}:${to.password}`] : []
    start(['make-mirror', '--prefix', prefix, ...login, to.url], from)
    await until('the copy', hasCopy(`${prefix}old\n1\n`))
    await said(`etcdctl put ${prefix}new 2; etcdctl del ${prefix}old`, from)
    await until('the changes', hasCopy(`${prefix}new\n2\n`))
  }
})

test.run()
