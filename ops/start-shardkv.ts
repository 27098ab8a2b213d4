// One replica of a shardkv group. Everything is configured by flags or environment variables: see
// --help.

import { runProcess } from '../server/process/lifecycle.ts'
import { nameOf, shardkvOptions } from '../server/runtime/options.ts'
import { setUpProcess } from '../server/runtime/process-setup.ts'
import { startShardkv } from '../server/runtime/shardkv-node.ts'
import { expandLocal } from './local/setup.ts'

const argv = process.argv.slice(2)

await runProcess(nameOf(argv, 'shardkv'), async lifecycle => {
  const setup = await setUpProcess('shardkv', shardkvOptions, expandLocal(argv), lifecycle)
  return await startShardkv(setup, lifecycle)
})
