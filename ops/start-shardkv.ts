// One replica of a shardkv group. Everything is configured by flags or environment variables: see
// --help.

import { trackCrashes } from '../server/process/crash-streak.ts'
import { type Running, runProcess } from '../server/process/lifecycle.ts'
import { NodeRun } from '../server/runtime/node-run.ts'
import { nameOf, shardkvOptions } from '../server/runtime/options.ts'
import { setUpProcess } from '../server/runtime/process-setup.ts'
import { startShardkv } from '../server/runtime/shardkv-node.ts'
import { expandLocal } from './machine/local/setup.ts'

const argv = process.argv.slice(2)

async function start(run: NodeRun): Promise<Running> {
  const setup = await setUpProcess('shardkv', shardkvOptions, expandLocal(argv), run)
  const node = await startShardkv(setup, run)
  const { storage, data } = setup.options
  if (storage === 'disk' && data !== undefined) run.clearCrashMark = trackCrashes(data, run.log)
  return node
}

await runProcess(nameOf(argv, 'shardkv'), lifecycle => new NodeRun(lifecycle).start(start))
