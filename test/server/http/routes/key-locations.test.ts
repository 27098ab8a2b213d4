import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KeyLocations } from '../../../../server/http/routes/kv-replies.ts'
import {
  type Config,
  initialConfig,
  shardOf,
} from '../../../../server/shardmaster/config/config.ts'

const test = suite('locations of keys')

test('a key lives where the newest configuration has it', () => {
  const first = initialConfig(4, 'hash')
  let config: Config | null = null
  const locations = new KeyLocations(() => config)
  assert.is(locations.of('key').config, 0, 'before any is known')
  const shard = shardOf('key', 'hash', 4)
  for (const num of [1, 2]) {
    const groups = { [num]: [`http://${num}`] }
    config = { ...first, num, shards: first.shards.map(() => num), groups }
    const place = locations.of('key')
    const { headers, withoutValue, withValue, ...where } = place
    assert.equal(where, { config: num, shard, group: num, servers: [`http://${num}`] })
    assert.equal(headers.slice(0, 4), [
      'Shardglass-Config',
      `${num}`,
      'Shardglass-Shard',
      `${shard}`,
    ])
    for (const { list, text } of [withoutValue, withValue]) {
      assert.equal(list.slice(0, headers.length), headers)
      assert.ok(text.startsWith(`Shardglass-Config: ${num}\r\n`), text)
    }
    assert.is(locations.of('key'), place, 'made once')
  }
})

test.run()
