import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as shape from '../../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { replayShardctl } from '../../support/cluster/transcript.ts'
import { prepare } from '../../support/prepare.ts'
import { ArchiveProcess, READER } from '../../support/traces/archive-process.ts'
import {
  event,
  handoffSpans,
  instanceSpan,
  nodeResource,
  protobufBody,
  readableSpan,
} from '../../support/traces/archive-spans.ts'

const test = suite('shardctl trace')
const REQUEST = 'a1'.repeat(16)
let folder = ''
let archive: ArchiveProcess

prepare(test, async () => {
  folder = mkdtempSync(join(tmpdir(), 'shardctl-trace-'))
  archive = new ArchiveProcess(folder)
  await archive.start()
  const micros = Date.now() * 1000 - 60e6
  const instances = Array.from({ length: 40 }, (_, at) =>
    instanceSpan({
      slot: at + 1,
      startMicros: micros + at * 1_000,
      stepMicros: at === 6 ? 90_000 : 200,
    }),
  )
  const election = readableSpan({
    name: SPAN.election,
    ...{
      traceId: 'e'.repeat(32),
      spanId: 'e'.repeat(16),
      startMicros: micros,
      durationMicros: 9_000,
    },
    resource: nodeResource(1, 2),
    attributes: { [ATTR.ballot]: '4.2', [ATTR.outcome]: 'won' },
  })
  const term = readableSpan({
    name: SPAN.leadership,
    ...{ traceId: 'd'.repeat(32), spanId: 'd'.repeat(16) },
    ...{ startMicros: micros - 1e6, durationMicros: 40e6 },
    resource: nodeResource(2, 0),
    attributes: { [ATTR.ballot]: '2.0', [ATTR.outcome]: 'handedOver' },
  })
  const request = readableSpan({
    name: SPAN.request,
    ...{ traceId: REQUEST, spanId: 'b'.repeat(16), startMicros: micros, durationMicros: 80_000 },
    resource: nodeResource(2, 0),
    attributes: { [ATTR.op]: 'put', [ATTR.outcome]: 'ok', [ATTR.shard]: 5 },
    events: [
      event(EVENT.attempt, micros + 10, {
        [ATTR.peer]: 2,
        [ATTR.peerGroup]: 1,
        [ATTR.outcome]: 'ok',
        [ATTR.took]: 70_000,
      }),
    ],
    links: [instances[6]!.spanContext()],
  })
  const moves = [
    ...handoffSpans({ config: 3, shard: 17, from: 1, to: 2, startMicros: micros }),
    ...handoffSpans({ config: 4, shard: 17, from: 2, to: 1, startMicros: micros + 9e6 }),
    ...handoffSpans({ config: 4, shard: 18, from: 2, to: 1, startMicros: micros + 9e6 }),
  ]
  const body = protobufBody([...instances, election, term, request, ...moves])
  const answer = await archive.post(body, { type: 'protobuf' })
  assert.is(answer.type === 'answer' && answer.status, 200)
})
test.after(async () => {
  await archive.close()
  rmSync(folder, { recursive: true, force: true })
})

const env = () => ({
  SHARDGLASS_TOKEN: READER,
  SHARDGLASS_ARCHIVE: archive.url,
  SHARDGLASS_TIMEOUT: '60',
})
const trace = (words: string) => runShardctl(['trace', '--json', ...words.split(' ')], env())

test('instances, moves, requests and the timeline are shown, or the reason why there are none', () =>
  replayShardctl(join(import.meta.dirname, 'golden/trace.golden'), {
    env: env(),
    masked: /(?<=holds )\S+ \S+/g,
  }))

test("--json gives the archive's response", async () => {
  const { spans } = shape.instanceAnswer.parse(JSON.parse((await trace('instance 1/7')).out))
  assert.is(spans[0]?.attributes[ATTR.slot], 7)
  const few = shape.instancesAnswer.parse(JSON.parse((await trace('slow --min-ms 100')).out))
  assert.is(few.instances.length, 1)
})

test('a missing result is reported as JSON under --json', async () => {
  for (const words of ['instance 1/4711', 'handoff 99', `request ${'9'.repeat(32)}`]) {
    const { code, out, err } = await trace(words)
    const said = JSON.parse(err)
    assert.equal([code, `${out}`, said.code], [1, '', 'absent'], words)
    assert.match(said.detail, words.split(/[ /]/).at(-1))
  }
})

test('a wrong token and an archive that is away have codes of their own', async () => {
  assert.is((await trace(`slow --token ${'x'.repeat(20)}`)).code, 4)
  await archive.end('SIGKILL')
  assert.is((await trace('slow')).code, 3)
})

test.run()
