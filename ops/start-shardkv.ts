// One replica of a shardkv group. Everything is configured by flags or environment variables: see
// --help.

import { trackCrashes } from '../server/process/crash-streak.ts'
import { runProcess } from '../server/process/lifecycle.ts'
import { nameOf, shardkvOptions } from '../server/runtime/options.ts'
import { setUpProcess } from '../server/runtime/process-setup.ts'
import { startShardkv } from '../server/runtime/shardkv-node.ts'
import { expandLocal } from './local/setup.ts'

const argv = process.argv.slice(2)

await runProcess(nameOf(argv, 'shardkv'), async lifecycle => {
  const setup = await setUpProcess('shardkv', shardkvOptions, expandLocal(argv), lifecycle)
  const node = await startShardkv(setup, lifecycle)
  const { storage, data } = setup.options
  if (storage === 'disk' && data !== undefined) trackCrashes(data, lifecycle.log)
  return node
})
