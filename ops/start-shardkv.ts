// One replica of a shardkv group. Everything is configured by flags or environment variables: see
// --help.

import { live } from '../server/process/lifecycle.ts'
import { nameOf, shardkvOptions } from '../server/runtime/options.ts'
import { setUpProcess } from '../server/runtime/process-setup.ts'
import { startShardkv } from '../server/runtime/shardkv-node.ts'
import { expandLocal } from './local/setup.ts'

const argv = process.argv.slice(2)

await live(nameOf(argv, 'shardkv'), async life => {
  const setup = await setUpProcess('shardkv', shardkvOptions, expandLocal(argv), life)
  return await startShardkv(setup, life)
})
