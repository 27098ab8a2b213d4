import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SharedRequests } from '../../../server/network/shared/requests.ts'

const test = suite('probes beside much data')

/** The lane that carries a probe; null if it needs a connection of its own. */
async function laneOfProbe(loaded: readonly string[]) {
  const open = new Set(['main'])
  const connectionOf = lane => ({
    socket: { isLoaded: loaded.includes(lane) },
    request(_, done) {
      setImmediate(done, { status: 200, headers: {}, body: lane })
      return { end() {} }
    },
  })
  const locator = {
    find: (_, lane) => (open.has(lane) ? { connection: connectionOf(lane) } : null),
    locate({ lane }, _, done) {
      open.add(lane)
      setImmediate(done, { type: 'located' })
      return () => {}
    },
  }
  const answer = await new SharedRequests(locator, {}).exchange('url', { path: '/healthz' }, 60_000)
  return answer && String(answer.body)
}

test('a probe takes the first shared connection that is not loaded', async () => {
  const lanes = await Promise.all([[], ['main'], ['main', 'bulk']].map(laneOfProbe))
  assert.equal(lanes, ['main', 'bulk', null])
})

test.run()
