// The examples do what their pages say.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { lead } from '../../../docs/examples/leader.ts'
import { add, jobs } from '../../../docs/examples/queue.ts'
import { begin, end, find } from '../../../docs/examples/sessions.ts'
import { settings } from '../../../docs/examples/settings.ts'
import { TestCluster, until } from '../../support/cluster/cluster.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('examples')
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ shardmasters: 1, groups: [1, 1] })
})
test.after(() => cluster?.stop())

test('each job of the queue is done once, by any of its workers', async () => {
  const clerk = await cluster.packagedClerk()
  const names = Array.from({ length: 60 }, (_, index) => `job ${index}`)
  await Promise.all(names.slice(0, 30).map(name => add(clerk, name)))
  const ending = new AbortController()
  const done: string[] = []
  const workers = [1, 2, 3].map(async () => {
    for await (const job of jobs(await cluster.packagedClerk(), { signal: ending.signal }))
      done.push(job)
  })
  await Promise.all(names.slice(30).map(name => add(clerk, name)))
  await until('all are done', () => done.length >= names.length)
  ending.abort()
  await Promise.all(workers)
  assert.equal(done.sort(), names.sort())
})

test('settings are delivered whole, at first and after each change', async () => {
  const clerk = await cluster.packagedClerk()
  await clerk.put('settings/colour', 'blue')
  await clerk.put('settings/size', '7')
  const told: object[] = []
  for await (const all of settings(clerk, ['colour', 'size'])) {
    told.push(Object.fromEntries(all))
    if (told.length === 1) await clerk.put('settings/colour', 'red')
    if (told.length === 2) await clerk.delete('settings/size')
    if (told.length === 3) break
  }
  assert.equal(told, [
    { colour: 'blue', size: '7' },
    { colour: 'red', size: '7' },
    { colour: 'red' },
  ])
})

test('a session lives as long as it is used', async () => {
  const clerk = await cluster.packagedClerk()
  const [used, idle, ended] = await Promise.all(
    ['ada', 'ben', 'eva'].map(user => begin(clerk, user, 1_500)),
  )
  await end(clerk, ended ?? '')
  await until('one that nobody uses is over', async () => {
    assert.is(await find(clerk, used ?? '', 1_500), 'ada')
    return (await clerk.get(`sessions/${idle}`)) === null
  })
  for (const token of [idle, ended]) assert.is(await find(clerk, token ?? ''), null)
})

test('one program works at a time, and the next goes on', async () => {
  const ending = new AbortController()
  const led: string[] = []
  let working = 0
  const programs = ['a', 'b', 'c'].map(async name => {
    const work = async () => {
      working += 1
      assert.is(working, 1)
      led.push(name)
      await cluster.clerk().put('led', name)
      working -= 1
    }
    await lead(cluster.clerk(), 'leader', work, { signal: ending.signal }).catch(() => undefined)
  })
  await until('all have led', () => new Set(led).size === 3 && led.length > 5)
  ending.abort()
  await Promise.all(programs)
})

test.run()
