// Groups grow and shrink by one command each while clients keep working. The original machines can
// be removed too.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { makeLeader } from '../support/cluster/make-leader.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { Writers } from '../support/cluster/writers.ts'
import { prepare } from '../support/prepare.ts'
import { sized } from '../support/size.ts'

const test = suite('growing and shrinking')
let cluster: TestCluster
const GENEROUS_MS = 30_000
/** Of the ids 1, 2 and 3 it has the one that is missed by who counts three shardmasters from 0. */
const NEWEST_MASTER = 'more0-3'

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3] })
})
test.after(() => cluster?.stop())

async function shardctl(...args: readonly string[]): Promise<string> {
  const { code, out, err } = await runShardctl(args, cluster.shardctlEnv)
  assert.is(code, 0, `${args.join(' ')}: ${out}${err}`)
  return `${out}${err}`
}

async function untilMembersSay(text: string): Promise<void> {
  let said = ''
  await until(text, async () => {
    said = await shardctl('members')
    return said.includes(text)
  }).catch(error => assert.unreachable(`${error.message}\n${said}`))
}

/** A new one comes, and the first one goes. */
async function exchangeFirst(gid: number): Promise<void> {
  const [first, second] = cluster.group(gid)
  const { url } = await cluster.grow(gid, second?.url ?? '')
  await shardctl('members', 'add', String(gid), url, '--wait')
  // The wait ends with a majority, which need not include the new voter.
  await untilMembersSay('4 of 4 vote: 1 more may fail')
  const said = await shardctl('members', 'remove', `${gid}/0`, '--wait')
  assert.match(said, `${first?.name} can be shut down`)
  assert.not.match(said, new RegExp(`${first?.url}\\b`), 'the configuration is shown without it')
  await cluster.kill(first?.name ?? '')
}

test('no request fails while replicas and shardmasters are added and removed', async () => {
  const writers = new Writers(cluster.clerk(GENEROUS_MS), 4)
  try {
    await exchangeFirst(1)
    await exchangeFirst(0)
    await until('many requests', () => writers.acknowledged > sized(200, 1_000))
  } finally {
    await writers.stop()
  }
  assert.equal([writers.unknown, writers.refused], [0, 0])
  await untilMembersSay('the shardmasters: 3 of 3 vote: 1 more may fail')
  await untilMembersSay('group 1: 3 of 3 vote: 1 more may fail')
  assert.equal(await writers.check(cluster.clerk()), [])
})

test('the nodes restart without the removed replicas', async () => {
  const present = cluster.nodes.filter(({ isRunning }) => isRunning).map(({ name }) => name)
  for (const name of present) await cluster.kill(name, 'SIGTERM')
  for (const name of present) cluster.restart(name)
  await cluster.ready(present)
  assert.match(await shardctl('members'), 'group 1: 3 of 3 vote: 1 more may fail')
})

test('a plan says what the group would survive, and changes nothing', async () => {
  const before = await shardctl('members')
  let said = ''
  await until('the restarted nodes have measured their links', async () => {
    said = await shardctl('members', 'remove', '1/1', '--plan', '--wait')
    return !said.includes('is broken')
  })
  assert.match(said, 'kv1-1 is removed')
  assert.match(said, 'now 1, during the change 0, afterwards 0')
  const places = (text: string) => text.match(/http:\S+/g)
  assert.equal(places(await shardctl('members')), places(before))
})

test('the last replica, and an unknown one, cannot be removed', async () => {
  const refused = async (place: string) => {
    return (await runShardctl(['members', 'remove', place], cluster.shardctlEnv)).err
  }
  assert.match(await refused('1/0'), 'there is no replica 1/0')
  assert.match(await refused('7/0'), 'there is no group 7')
})

test('one command replaces the leader by a new replica', async () => {
  await makeLeader(cluster, NEWEST_MASTER)
  const leader = await cluster.leader(1)
  const place = `1/${cluster.group(1).findIndex(({ url }) => url === leader.url)}`
  const same = await runShardctl(['members', 'replace', place, leader.url], cluster.shardctlEnv)
  assert.match(same.err, 'start it there with an empty directory')
  const writers = new Writers(cluster.clerk(GENEROUS_MS), 2)
  try {
    const newcomer = await cluster.grow(1, leader.url)
    const said = await shardctl('members', 'replace', place, newcomer.url, '--wait')
    assert.match(said, `${leader.name} can be shut down`)
    await cluster.kill(leader.name)
    const autoJoined = /is in the configuration|skipping auto-join.*/
    await until('the end of --auto-join', () => autoJoined.test(newcomer.output))
    assert.is(autoJoined.exec(newcomer.output)?.[0], 'is in the configuration')
  } finally {
    await writers.stop()
  }
  assert.equal([writers.unknown, writers.refused], [0, 0])
  assert.equal(await writers.check(cluster.clerk()), [])
})

test('a new group joins shardmasters whose ids it is not told', async () => {
  await makeLeader(cluster, NEWEST_MASTER)
  const node = await cluster.addGroup(2, cluster.shardmasterUrls.slice(1))
  await until('it has joined', () => /joined/.test(node.output))
  assert.equal((await cluster.shardmasters().query()).groups[2], [node.url])
  await shardctl('leave', '1', '--wait')
  await cluster.clerk(GENEROUS_MS).put('served', 'by group 2')
})

test.run()
