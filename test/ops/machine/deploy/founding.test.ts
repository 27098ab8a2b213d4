import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseHost } from '../../../../ops/machine/provision/flag-kinds.ts'
import { dealReplicas, foundingWarnings } from '../../../../ops/machine/provision/founding.ts'

const test = suite('the machines of a founding')

const dealt = (zones, size = 3) =>
  dealReplicas(
    [...zones].map((zone, index) => ({ index, zone: zone.trim() })),
    [0, 1, 2, 3, 4],
    size,
  )

test('replicas spread evenly, and no machine has two of one group', () => {
  for (let length = 3; length <= 18; length++) {
    const groups = dealt(' '.repeat(length))
    for (const { members } of groups) assert.is(new Set(members).size, 3)
    const all = groups.flatMap(({ members }) => members)
    const loads = Array.from({ length }, (_, at) => all.filter(({ index }) => index === at).length)
    assert.ok(Math.max(...loads) - Math.min(...loads) <= 1)
  }
})

test('a group uses as many zones as it can, and a zone with its majority is named', () => {
  for (const [zones, size, spread, warning] of [
    ['aabbcc', 3, '1,1,1', /^$/],
    ['aaaabc', 3, '1,1,1', /^$/],
    ['abcd', 3, '1,1,1', /^$/],
    ['aaabbbccc', 5, '1,2,2', /^$/],
    ['aaab', 3, '1,2', /^a group loses its majority if zone a fails[^,]*$/],
    ['abc', 2, '1,1', /tolerates no failure/],
  ]) {
    const groups = dealt(zones, size)
    for (const { members } of groups) {
      const counts = [...new Set(zones)].map(
        zone => members.filter(one => one.zone === zone).length,
      )
      assert.is(counts.filter(Boolean).sort().join(), spread, zones)
    }
    assert.match(foundingWarnings(groups).join(), warning, zones)
  }
})

test('an invalid host name reaches no path, shell or certificate', () => {
  for (const text of [
    '',
    '..',
    'a/b',
    'a b',
    'a:1',
    'https://a',
    'a\nb',
    '$x',
    '-a',
    '0.0.0.0',
    '::',
    '10.0.1',
  ]) {
    assert.is(parseHost(text), null, text)
  }
})

test.run()
