import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { initialConfig } from '../../../server/shardmaster/config/config.ts'
import { encodeConfig } from '../../../server/shardmaster/config/decode.ts'
import { ConfigHistory } from '../../../server/shardmaster/config/history.ts'
import { MemoryStore } from '../../../server/storage/memory.ts'

const test = suite('configuration history')

test('a copy of the latest configuration has the same bytes on a replica that was restarted', () => {
  const store = new MemoryStore()
  const [running, restarted] = [new ConfigHistory(), new ConfigHistory()]
  store.transact(transaction =>
    running.append(transaction, { epoch: 1, ...initialConfig(2, 'hash') }),
  )
  restarted.load(store)
  const next = ({ latest }) => String(encodeConfig({ ...latest, num: 1 }))
  assert.is(next(running), next(restarted))
})

test.run()
