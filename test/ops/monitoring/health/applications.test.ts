// Applications that fail, fall behind or dominate, against real nodes in virtual time. Each is to be
// named in the first line within 30 s, by an observer that scrapes as rarely as an unvisited dashboard.

import '../../../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { Agent, request } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import { DevCluster } from '../../../../ops/machine/dev/cluster.ts'
import { ALERTS } from '../../../../ops/monitoring/alerts/alert-rules.ts'
import { RECORDINGS } from '../../../../ops/monitoring/alerts/recording-rules.ts'
import { roleOf, scrape, selecting } from '../../../../ops/monitoring/alerts/scrape.ts'
import { HealthMonitor } from '../../../../ops/monitoring/health/monitor.ts'
import { Engine } from '../../../../ops/monitoring/promql/engine.ts'
import { VALUE_BYTES_MAX } from '../../../../server/base/limits.ts'
import { ShardmasterClient } from '../../../../server/client/clerk.ts'
import { endingsOf } from '../../../../server/http/clients/endings.ts'
import { isFullSize } from '../../../support/size.ts'
import { useVirtualTime } from '../../../support/steady-clock.ts'
import { until } from '../../../support/until.ts'

const test = suite("an application's trouble")
const JSON_TYPE = { 'content-type': 'application/json' }
const PUT = 'PUT /v1/kv/a'

/** One group of three. A token's requests go to each of its nodes in turn. */
class Site {
  lines = []
  agent = new Agent({ keepAlive: true })
  isOver = false
  loops = []

  static async run(work) {
    const site = new Site()
    const log = (_level, _text, { event, client, cause }) =>
      site.lines.push(`${event} ${client} ${cause}`)
    const cluster = await DevCluster.start(
      { groups: 1, replicas: 3 },
      { log, onFatal: assert.fail },
    )
    const { shardmasters, groups, token } = cluster.access
    const admin = new ShardmasterClient({ shardmasters, token })
    const targets = [shardmasters, groups[1]].flatMap((urls, gid) =>
      urls.map((url, replica) => ({
        url,
        name: `n${gid}${replica}`,
        role: roleOf(gid),
        gid,
        replica,
      })),
    )
    const endVirtualTime = useVirtualTime()
    try {
      await work(Object.assign(site, { cluster, admin, token, targets, urls: groups[1] }))
    } finally {
      site.isOver = true
      site.agent.destroy()
      await Promise.all([...site.loops, admin.close()])
      await cluster.stop()
      endVirtualTime()
    }
  }

  /** The function resolves to the response, or to null if the connection fails. */
  sender(token, urls = this.urls) {
    let turn = 0
    return (line, { body, headers, isUnread, hangsUp } = {}) =>
      new Promise(resolve => {
        if (this.isOver) return resolve(null)
        const [method, path] = line.split(' ')
        const all = { ...headers, ...(token && { authorization: `Bearer ${token}` }) }
        const sent = request(urls[turn++ % urls.length] + path, {
          method,
          headers: all,
          agent: this.agent,
        })
        sent.on('error', () => resolve(null)).end(body, () => hangsUp && sent.destroy())
        sent.on('response', response => {
          response.on('error', () => resolve(null))
          if (isUnread) resolve(response)
          else response.resume().on('end', () => resolve(response))
        })
      })
  }

  async application(name) {
    const { token } = await this.admin.tokens.create({ name, role: 'writer' })
    for (const url of this.urls)
      await until(
        name,
        async () => (await this.sender(token, [url])('GET /v1/status')).statusCode === 200,
      )
    return this.sender(token)
  }

  repeat(pauseMs, step) {
    const loop = async () => {
      for (let turn = 0; !this.isOver; turn++) {
        await step(turn)
        const dueAt = performance.now() + pauseMs
        await until('the next turn', () => this.isOver || performance.now() >= dueAt)
      }
    }
    this.loops.push(loop())
  }

  scrape(samples) {
    const call = { token: this.token, headers: selecting(samples) }
    return Promise.all(this.targets.map(async one => ({ ...one, ...(await scrape(one, call)) })))
  }

  /**
   * Runs the variants together, and judges each as if it were the only client. A variant is a token's
   * name → [what the first line says, or null for nothing; the pause in ms; one step].
   */
  async rehearse(variants, begin = () => undefined) {
    const apps = []
    for (const [name, [pattern, pauseMs, step]] of Object.entries(variants)) {
      const send = await this.application(name)
      apps.push({ name, pattern, pauseMs, step, send, monitor: new HealthMonitor(), seen: [] })
    }
    await begin()
    for (const { pauseMs, step, send } of apps) this.repeat(pauseMs, turn => step(send, turn))
    const isNamed = ({ name, pattern, seen }) =>
      seen.some(line => line.includes(name) && (pattern?.test(line) ?? true))
    for (let round = 0; round < 3 && apps.some(app => app.pattern && !isNamed(app)); round++) {
      await sleep(9_900)
      const scraped = await this.scrape(apps[0].monitor.samples)
      for (const { name, monitor, seen } of apps) {
        // Virtual time keeps the event loop busy.
        const foreign = new RegExp(`^.*(token="(?!${name}")|event_loop).*$`, 'gm')
        const own = scraped.map(one => ({ ...one, text: one.text?.replace(foreign, '') }))
        seen.push(monitor.observe(Date.now(), own).headline)
      }
    }
    for (const app of apps)
      assert.equal(isNamed(app), app.pattern !== null, `${app.name}: ${app.seen.join('\n')}`)
  }

  async failures(cause) {
    const text = (await this.scrape(['client_failures_total'])).map(one => one.text).join('')
    const samples = text.matchAll(new RegExp(`cause="${cause}".* (\\d+)$`, 'gm'))
    return [...samples].reduce((sum, [, count]) => sum + Number(count), 0)
  }
}

const batchOf = ops => ({ body: JSON.stringify({ ops }), headers: JSON_TYPE })
const ADD = { op: 'add', key: 'text', amount: 1 }
const HASTY = { body: 'x', headers: { 'shardglass-timeout-ms': 1 } }
const times = (count, step) => Promise.all(Array.from({ length: count }, step))

test('rejected requests are named at any size and rate; expected answers and a burst are not', () =>
  Site.run(async site => {
    await site.sender(site.token)('PUT /v1/kv/text', { body: 'text' })
    const body = Buffer.alloc(VALUE_BYTES_MAX + 1)
    await site.rehearse(
      {
        mobile: [
          /^mobile: 100 % of its requests are rejected.* too large/,
          2_000,
          send => send(PUT, { body }),
        ],
        seldom: [/^seldom: .*bad-request/, 15_000, send => send(`${PUT}?tll=5`)],
        retrier: [
          /^retrier: .*bad-request/,
          1_000,
          send => times(5, () => send(PUT + 'a'.repeat(2_000))),
        ],
        batcher: [
          /^batcher: 67 %.*conflict/,
          2_000,
          send => send('POST /v1/batch', batchOf([ADD, ADD, { op: 'get', key: 'a' }])),
        ],
        astray: [/^astray: .*no such route/, 3_000, send => send('PUT /kv/a')],
        browser: [
          /^browser: .*bad-request/,
          200,
          (send, turn) => send(turn % 4 ? 'GET /v1/kv/a' : `${PUT}?ttl=x`),
        ],
        former: [/^former: .*revoked.*token create/, 8_000, send => send(PUT)],
        burster: [null, 60_000, send => times(30, () => send(`${PUT}?ttl=x`))],
        poller: [
          null,
          500,
          async send => {
            await send('GET /v1/kv/absent')
            await send(PUT, { headers: { 'if-match': '"999"' } })
            await send('POST /v1/locks/held?ttl=600')
            await send('GET /v1/kv/absent?wait=1', { headers: { 'if-none-match': '"0"' } })
          },
        ],
      },
      () => site.admin.tokens.revoke('former'),
    )
    assert.ok(site.lines.includes('clientRejected mobile too-large'))
  }))

test('deadlines that are too short, and locks that are lost, are named', () =>
  Site.run(async site => {
    const overrun = (take, use, headers) => async send => {
      const taken = await send(take, { headers })
      await sleep(3_000)
      await send(use, { headers: { 'if-match': taken?.headers.etag ?? '' } })
    }
    await site.rehearse({
      hasty: [/hasty: .* fail.*deadline/, 1_000, send => send(PUT, HASTY)],
      quitter: [/quitter: .*hung up/, 1_000, send => send(PUT, { body: 'x', hangsUp: true })],
      uploader: [
        /uploader: .*hung up/,
        3_000,
        send => send(PUT, { body: 'x', headers: { 'content-length': 9 }, hangsUp: true }),
      ],
      renewer: [
        /lock-lost.*longer TTL/,
        0,
        overrun('POST /v1/locks/r?ttl=1', 'PUT /v1/locks/r?ttl=1'),
      ],
      releaser: [/lock-lost/, 0, overrun('POST /v1/locks/s?ttl=0.5', 'DELETE /v1/locks/s')],
      clerk: [
        /lock-lost/,
        0,
        overrun('PUT /v1/kv/t?ttl=1', 'DELETE /v1/kv/t', { 'if-none-match': '*' }),
      ],
      punctual: [null, 0, overrun('POST /v1/locks/u?ttl=60', 'DELETE /v1/locks/u')],
    })
  }))

test('the attempts of a call count once, whether it succeeds or fails', () =>
  Site.run(site => {
    const mark = { 'shardglass-retried': '10; timeout' }
    const again = { ...HASTY, headers: { ...HASTY.headers, ...mark } }
    const call = last => async send => {
      await send(PUT, HASTY)
      await times(8, () => send(PUT, again))
      await send(PUT, last)
    }
    return site.rehearse({
      patient: [null, 1_000, call({ body: 'x', headers: mark })],
      hopeless: [/hopeless: \d+ % of its requests fail, \d\d? in 20 s/, 1_000, call(again)],
    })
  }))

test('a lock whose waiters keep timing out is named by its holder', () =>
  Site.run(site =>
    site.rehearse({
      hoarder: [
        /lock .* held by hoarder/,
        200,
        send => times(4, () => send('POST /v1/locks/job?ttl=600&wait=2')),
      ],
    }),
  ))

test('in an outage the cause leads, and the first line still names the client', () =>
  Site.run(async site => {
    const patient = { headers: { 'shardglass-timeout-ms': 2_000, 'if-none-match': '"0"' } }
    const named = /^Group 1 .* Client \w+: \d+ % of its requests fail/
    await site.rehearse(
      {
        waiter: [named, 0, send => send('GET /v1/kv/a?wait=5', patient)],
        locker: [named, 0, send => send('POST /v1/locks/a')],
        streamer: [named, 0, send => send('GET /v1/watch?key=a')],
      },
      () => Promise.all(site.urls.splice(1).map(url => site.cluster.stopNode(url))),
    )
  }))

test('a watcher that stops reading is behind, and its cut-off is counted and logged', () =>
  Site.run(async site => {
    const streams = {}
    const open = (name, query) => async send => {
      streams[name] ??= await send(`GET /v1/watch?${query}`, { isUnread: true })
      if (name === 'prompt') streams[name].resume()
    }
    const body = 'x'.repeat(500_000)
    const write = site.sender(site.token)
    const behind = /^A watch of the client \w+ is [\d.]+ s behind/
    await site.rehearse(
      {
        frozen: [behind, 60_000, open('frozen', 'prefix=w/')],
        paused: [behind, 60_000, open('paused', 'key=w/a&list=false')],
        stalled: [behind, 60_000, open('stalled', 'prefix=w&list=false')],
        prompt: [null, 60_000, open('prompt', 'prefix=quiet/')],
      },
      () => site.repeat(100, turn => turn < 50 && write('PUT /v1/kv/w/a', { body })),
    )
    streams.paused.resume()
    await until('the reset', () => site.lines.includes('clientDropped paused watch-too-slow'))
    // The node closes an unread connection after a minute.
    if (!isFullSize) return
    for (const name of ['frozen', 'stalled'])
      await until('the cut-off', () => site.lines.includes(`clientDropped ${name} unread`))
    assert.deepEqual([await site.failures('watch-too-slow'), await site.failures('unread')], [1, 2])
  }))

test('a client with few requests and many bytes is named, whether it writes, reads or lists', () =>
  Site.run(async site => {
    const body = 'x'.repeat(300_000)
    const named = /transfers [\d.]+ KiB\/s, 100 % of all bytes/
    await site.rehearse({
      importer: [named, 2_000, send => send(PUT, { body })],
      fetcher: [named, 1_000, send => send('GET /v1/kv/a')],
      exporter: [
        named,
        2_000,
        send => send('GET /v1/keys?values=true', { headers: { accept: 'application/x-ndjson' } }),
      ],
    })
  }))

test('a failure counts once, whether it is forwarded or in a batch', () =>
  Site.run(async site => {
    const send = await site.application('web')
    await send('PUT /v1/kv/text', { body: 'text' })
    await times(3, () => send('POST /v1/batch', batchOf([ADD, ADD, { op: 'get', key: 'a' }])))
    assert.equal(await site.failures('.*'), 6)
  }))

test('requests without a known token, on any route, change nothing that a Critical rule reads', () =>
  Site.run(async site => {
    const engine = new Engine(new Map(RECORDINGS.map(({ record, expr }) => [record, expr])))
    for (const { severity, pendingLevel, expr } of ALERTS)
      if (severity === 'critical' || pendingLevel === 'bad') engine.compile(expr)
    // Of the requests, the error budget counts only those that the cluster failed.
    const ignored = new RegExp(
      `^#|_age_seconds|requests_total(?!.*code="(${endingsOf('failed').join('|')})")`,
    )
    const inputs = async () =>
      (await site.scrape([...engine.metrics, 'client_recent_failures'])).map(({ text }) =>
        text.split('\n').filter(line => !ignored.test(line)),
      )
    await sleep(3_000)
    const before = await inputs()
    assert.ok(before.flat().length > 100)
    for (const url of [site.targets[0].url, site.urls[0]]) {
      const { paths } = await json(
        await site.sender(null, [url])('GET /openapi.json', { isUnread: true }),
      )
      const lines = Object.entries(paths).flatMap(([path, methods]) =>
        Object.keys(methods).map(method => `${method.toUpperCase()} ${path.replace(/\{.*/, '1')}`),
      )
      for (const token of [null, 'a-mistyped-secret'])
        for (const line of [...lines, 'PUT /kv/a', 'GET /v1/kv/%ff?x=1'])
          assert.ok(
            (await site.sender(token, [url])(line, { headers: HASTY.headers })).statusCode < 500,
            line,
          )
    }
    assert.deepEqual(await inputs(), before)
  }))

test.run()
