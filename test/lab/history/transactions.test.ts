// The checker of transactions finds each kind of planted anomaly, and none in a serial history.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Random } from '../../support/random.ts'
import { sized } from '../../support/size.ts'
import { findAnomaly, type TransactionRecord } from './transactions.ts'

const test = suite('checker of transactions')

const FOR_EVER = Number.POSITIVE_INFINITY
let clients = 0

/** `reads`: "x1=a y0" is version 1 of x with `a`, and no y. `writes`: "x=b y2=c", with a version where it was told. */
function did(
  [calledAt, returnedAt]: readonly [number, number],
  reads: string,
  writes = '',
  outcome: TransactionRecord['outcome'] = 'done',
): TransactionRecord {
  clients += 1
  const parse = (text: string) =>
    [...text.matchAll(/([a-z])(\d*)(?:=(\w+))?/g)].map(([, key = '', version = '', value]) => ({
      ...{ key, version: version === '' ? null : Number(version), value: value ?? null },
    }))
  return {
    ...{ client: `c${clients}`, calledAt, returnedAt, outcome },
    reads: parse(reads).map(({ version, ...read }) => ({ ...read, version: version ?? 0 })),
    writes: parse(writes).map(({ value, ...write }) => ({ ...write, value: value ?? '' })),
  }
}

const ALL = [0, 100] as const
const PLANTED: Readonly<Record<string, readonly TransactionRecord[]>> = {
  'two writes that replace each other': [
    did(ALL, '', 'x=a y=a'),
    did(ALL, '', 'x=b y=b'),
    did(ALL, 'x1=a'),
    did(ALL, 'x2=b'),
    did(ALL, 'y1=b'),
    did(ALL, 'y2=a'),
  ],
  'a value of a refused one': [did(ALL, '', 'x=a', 'refused'), did(ALL, 'x1=a')],
  'a value that nobody wrote': [did(ALL, 'x1=a')],
  'a version with two values': [did(ALL, '', 'x1=a'), did(ALL, '', 'x1=b')],
  'a write that ran twice': [did(ALL, '', 'x=a'), did(ALL, 'x1=a'), did(ALL, 'x2=a')],
  'two that read what the other one wrote': [did(ALL, 'y1=b', 'x=a'), did(ALL, 'x1=a', 'y=b')],
  'half of a change': [did(ALL, '', 'x=a y=a'), did(ALL, 'x1=a y0'), did(ALL, 'y1=a')],
  'half of a change that is for ever so': [did(ALL, 'y0', 'x=a y=a'), did(ALL, 'x1=a y0')],
  'half of a change of unknown outcome': [
    did([0, FOR_EVER], 'y0', 'x=a y=a', 'unknown'),
    did(ALL, 'x1=a'),
    did([200, 210], 'y0'),
  ],
  'an update that is lost': [did(ALL, 'x0', 'x=a'), did(ALL, 'x0', 'x=b')],
  'two that each rely on what the other one changes': [
    did(ALL, 'x0', 'y=b'),
    did(ALL, 'y0', 'x=a'),
    did(ALL, 'x1=a'),
    did(ALL, 'y1=b'),
  ],
  'two readers that see two changes in different orders': [
    did(ALL, '', 'x1=a'),
    did(ALL, '', 'y1=b'),
    did(ALL, 'x1=a y0'),
    did(ALL, 'x0 y1=b'),
  ],
  'a read of what was replaced before it began': [did([0, 1], '', 'x1=a'), did([2, 3], 'x0')],
  'a read that is older than that before it': [
    did([0, 99], '', 'x1=a'),
    did([1, 2], 'x1=a'),
    did([3, 4], 'x0'),
  ],
  'a write that comes before its cause': [
    did([0, 1], '', 'x2=a'),
    did([2, 3], '', 'y1=b'),
    did([4, 5], '', 'x1=c'),
  ],
}

for (const [name, history] of Object.entries(PLANTED)) {
  test(`${name} is found`, () => {
    assert.type(findAnomaly(history), 'string')
    assert.type(findAnomaly([...history].reverse()), 'string')
  })
}

test('a possible history has no anomaly', () => {
  assert.is(findAnomaly([]), null)
  const overlapping = [did(ALL, '', 'x=a'), did(ALL, 'x0'), did(ALL, 'x1=a')]
  assert.is(findAnomaly(overlapping), null)
  const late = [did([0, FOR_EVER], 'x0', 'x=a', 'unknown'), did([5, 6], 'x0'), did([7, 8], 'x1=a')]
  assert.is(findAnomaly(late), null)
  assert.is(findAnomaly([did([0, FOR_EVER], '', 'x=a', 'unknown'), did([5, 6], 'x0')]), null)
})

test('a cycle is reported with the dependencies that form it', () => {
  const lost = [did([0, 9], 'x0', 'x=a'), did([1, 8], 'x0', 'x=b')]
  const text = findAnomaly(lost) ?? ''
  assert.match(text, /^c\d+ \[0, 9\] read x \(0\), replaced by → c\d+ \[1, 8\] read x \(0\), repl/)
})

type Change = { readonly at: number; readonly work: () => void }

/** One copy runs them at a moment of each. `isTorn`: some write one of their keys a little later. */
function randomHistory(random: Random, count: number, isTorn: boolean): TransactionRecord[] {
  const store = new Map<string, { version: number; value: string }>()
  const changes: Change[] = []
  const history: TransactionRecord[] = []
  for (let number = 0; number < count; number++) {
    const calledAt = random.between(0, count * 10)
    const returnedAt = calledAt + random.between(20, 100)
    const keys = random.shuffled(['x', 'y', 'z', 'u', 'v']).slice(0, random.between(1, 3))
    const reads: { key: string; version: number; value: string | null }[] = []
    const written = keys.filter(() => random.chance(0.5))
    const isKnown = random.chance(0.9)
    const writes = written.map(key => ({ key, version: null, value: `v${number}` }))
    const end = isKnown
      ? ({ returnedAt, outcome: 'done' } as const)
      : ({ returnedAt: FOR_EVER, outcome: 'unknown' } as const)
    history.push({ client: `c${number}`, calledAt, ...end, reads, writes })
    const write = (key: string) => {
      store.set(key, { version: (store.get(key)?.version ?? 0) + 1, value: `v${number}` })
    }
    const at = random.between(calledAt + 1, returnedAt - 15)
    const late = isTorn && random.chance(0.2) ? written.pop() : undefined
    changes.push({
      at,
      work: () => {
        for (const key of keys) {
          reads.push({ key, ...(store.get(key) ?? { version: 0, value: null }) })
        }
        for (const key of written) write(key)
      },
    })
    if (late !== undefined) changes.push({ at: at + 10, work: () => write(late) })
  }
  for (const { work } of changes.sort((one, other) => one.at - other.at)) work()
  return history
}

test('serial histories have no anomaly, and most torn ones are found', () => {
  const seeds = sized(50, 200)
  let found = 0
  for (let seed = 1; seed <= seeds; seed++) {
    assert.is(findAnomaly(randomHistory(new Random(seed, 'whole'), 100, false)), null, `${seed}`)
    if (findAnomaly(randomHistory(new Random(seed, 'torn'), 100, true)) !== null) found += 1
  }
  assert.ok(found > 0.75 * seeds, `${found} of ${seeds}`)
})

test('histories of 2,000 and of 20,000 transactions are checked', () => {
  for (const count of [2_000, 20_000])
    assert.is(findAnomaly(randomHistory(new Random(1, 'many'), count, false)), null)
})

test.run()
