import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { linkSources } from '../../../../server/telemetry/metrics/link-sources.ts'

const test = suite('metrics of links')

test('only a faulty link has a series, in the family of its fault', () => {
  const links = ['ok', 'relayed', 'lossy', 'slow'].map((state, replica) => ({
    ...{ gid: 2, replica, url: 'https://a:4202', state, lossRatio: 0.5, roundTripMicros: 200_000 },
  }))
  const sources = linkSources(() => ({ gid: 1, replica: 0, host: 'b', clock: null, links }))
  const labels = replica => ({ link: `1/0 2/${replica}`, hosts: 'a and b' })
  assert.equal(sources.link_is_failing(), [
    { labels: { ...labels(1), state: 'relayed' }, value: 1 },
  ])
  assert.equal(sources.link_loss_ratio(), [{ labels: labels(2), value: 0.5 }])
  assert.equal(sources.link_round_trip_seconds(), [{ labels: labels(3), value: 0.2 }])
})

test.run()
