import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GroupSearch } from '../../../../server/http/gateway/group-search.ts'

const test = suite('group search')
const GROUPS = { 1: ['http://a'], 2: ['http://b'], 3: ['http://c'] }

/** Group 1 names group 2 by configuration 5, and all others name group 1 by this one. */
function askedAfter(config: number): readonly (number | undefined)[] {
  const search = new GroupSearch(
    1,
    () => GROUPS,
    () => 0,
  )
  const back = { gid: 1, servers: GROUPS[1], config }
  return [{ gid: 2, servers: GROUPS[2], config: 5 }, back, back].map(
    named => search.next(named)?.gid,
  )
}

test('when two groups name each other, a third is asked once if it may have the shard', () => {
  assert.equal(askedAfter(7), [2, 3, undefined])
  assert.equal(askedAfter(6), [2, undefined, undefined])
})

test.run()
