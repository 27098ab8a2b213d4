// One shardmaster. Everything is configured by flags or environment variables: see --help.

import { trackCrashes } from '../server/process/crash-streak.ts'
import { runProcess } from '../server/process/lifecycle.ts'
import { nameOf, shardmasterOptions } from '../server/runtime/options.ts'
import { setUpProcess } from '../server/runtime/process-setup.ts'
import { startShardmaster } from '../server/runtime/shardmaster-node.ts'
import { expandLocal } from './local/setup.ts'

const argv = process.argv.slice(2)

await runProcess(nameOf(argv, 'shardmaster'), async lifecycle => {
  const setup = await setUpProcess('shardmaster', shardmasterOptions, expandLocal(argv), lifecycle)
  const node = await startShardmaster(setup, lifecycle)
  const { storage, data } = setup.options
  if (storage === 'disk' && data !== undefined) trackCrashes(data, lifecycle.log)
  return node
})
