// Every command of the first release's shardctl: exit codes, the members of its JSON, and what scripts
// read in its text.

import assert from 'node:assert/strict'

export type Ran = { readonly code: number; readonly out: string; readonly err: string }
/** Runs shardctl with the words of a line, and gives it some standard input. */
export type Shardctl = (line: string, input?: string) => Promise<Ran>

async function codes(shardctl: Shardctl, rows: readonly (readonly [string, number])[]) {
  const check = async ([line, code]: readonly [string, number]): Promise<string> => {
    const ran = await shardctl(line)
    assert.equal(ran.code, code, `${line}: ${ran.out}${ran.err}`)
    return ran.out
  }
  return Promise.all(rows.map(check))
}

async function json(shardctl: Shardctl, line: string, code = 0) {
  const ran = await shardctl(`${line} --json`)
  assert.equal(ran.code, code, `${line}: ${ran.err}`)
  return JSON.parse(ran.out || ran.err)
}

export async function keyCalls(shardctl: Shardctl, master: string): Promise<void> {
  const { key, version } = await json(shardctl, 'put ctl/a one')
  assert.deepEqual([key, typeof version], ['ctl/a', 'number'])
  const [, second, got] = await Promise.all([
    shardctl('put ctl/raw -', 'from a pipe'),
    shardctl(`put ctl/a two --if-version ${version}`),
    json(shardctl, 'get ctl/none', 1),
  ])
  assert.match(second.out, /^version \d+\n$/)
  assert.deepEqual(got, { key: 'ctl/none', value: null })
  const [value, bytes, stale] = await Promise.all([
    json(shardctl, 'get ctl/a'),
    shardctl('get ctl/raw'),
    shardctl('get ctl/a --stale'),
  ])
  assert.deepEqual({ ...value, version }, { key: 'ctl/a', version, value: 'two' })
  assert.deepEqual([bytes.out, stale.code], ['from a pipe', 0])
  const refused = await json(shardctl, 'put ctl/a x --if-absent', 1)
  assert.deepEqual(
    [refused.code, refused.outcome, refused.status, typeof refused.detail],
    ['condition-failed', 'not_applied', 412, 'string'],
  )
  const hashed = await json(shardctl, 'puthash ctl/h x')
  assert.deepEqual([hashed.key, hashed.previous], ['ctl/h', { value: '' }])
  assert.deepEqual(await json(shardctl, 'del ctl/a --if-present'), { key: 'ctl/a', deleted: true })
  await codes(shardctl, [
    ['del ctl/a', 1],
    ['nonsense', 2],
    [`--shardmasters ${master} --timeout 20 get ctl/raw`, 0],
    ['--token wrong put ctl/a x', 4],
  ])
}

export async function configCalls(shardctl: Shardctl, third: readonly string[]): Promise<void> {
  const group = `3 ${third.join(' ')}`
  const plan = await json(shardctl, `plan join ${group}`)
  for (const name of ['base', 'moves', 'groups', 'warnings']) assert.ok(name in plan, name)
  const joined = await json(shardctl, `join ${group} --if-config ${plan.base} --reason room --wait`)
  assert.deepEqual(
    [joined.num, joined.cause.reason, joined.shards],
    [plan.base + 1, 'room', plan.shards],
  )
  const moving = `move ${joined.shards.indexOf(1)}`
  await codes(shardctl, [
    [`plan ${moving} 2`, 0],
    ['plan leave 1', 0],
    ['leave 99', 4],
    [`${moving} 2 --if-config 1`, 1],
  ])
  await codes(shardctl, [[`${moving} 2 --wait --wait-seconds 60`, 0]])
  await codes(shardctl, [['leave 1 --wait', 0]])
  const [latest, first, history, status, table, list] = await Promise.all([
    json(shardctl, 'config'),
    json(shardctl, 'config 1'),
    json(shardctl, 'history --limit 2'),
    json(shardctl, 'status'),
    shardctl('status'),
    shardctl('history'),
  ])
  assert.deepEqual(Object.keys(latest.groups), ['2', '3'])
  assert.deepEqual([first.num, history.length, history[0].cause.op], [1, 2, 'leave'])
  assert.equal(status.config.num, latest.num)
  const [node] = status.nodes
  for (const name of ['url', 'status', 'error']) assert.ok(name in node, name)
  assert.match(table.out, /^configuration \d+\b/)
  assert.match(table.out, /\nNODE +GROUP +REPLICA +ROLE +READY +LEADER +APPLIED +CONFIG +SHARDS\n/)
  assert.match(list.out, /^CONFIG +DECIDED +CAUSE\n/)
}

export async function traceCalls(shardctl: Shardctl): Promise<void> {
  const { instances } = await json(shardctl, 'trace slow --since 1h --limit 3 --min-ms 0')
  const [{ gid, slot }] = instances
  const { handoffs } = await json(shardctl, 'trace handoff --limit 2')
  const [move] = handoffs
  const nextYear = new Date().getUTCFullYear() + 1
  const [instance, handoff, timeline, table] = await Promise.all([
    json(shardctl, `trace instance ${gid}/${slot}`),
    json(shardctl, `trace handoff ${move.shard} --config ${move.config}`),
    json(shardctl, `trace timeline --since 24h --until ${nextYear}-01-01T00:00:00Z --limit 5`),
    shardctl('trace slow --group 2'),
    codes(shardctl, [[`trace request ${'9'.repeat(32)}`, 1]]),
  ])
  assert.ok(instance.spans.length > 0 && handoff.spans.length > 0 && timeline.entries.length > 0)
  assert.match(table.out, /^TOOK +INSTANCE +STARTED +LEADER +COMMANDS +ORIGIN /)
}
