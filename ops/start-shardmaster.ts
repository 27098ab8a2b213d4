// One shardmaster. Everything is configured by flags or environment variables: see --help.

import { trackCrashes } from '../server/process/crash-streak.ts'
import { answerAgent } from '../server/process/inquiry.ts'
import { type Running, runProcess } from '../server/process/lifecycle.ts'
import { NodeRun } from '../server/runtime/node-run.ts'
import { nameOf, shardmasterOptions } from '../server/runtime/options.ts'
import { setUpProcess } from '../server/runtime/process-setup.ts'
import { startShardmaster } from '../server/runtime/shardmaster-node.ts'
import { expandLocal } from './machine/local/setup.ts'

const argv = process.argv.slice(2)

async function start(run: NodeRun): Promise<Running> {
  const setup = await setUpProcess('shardmaster', shardmasterOptions, expandLocal(argv), run)
  const node = await startShardmaster(setup, run)
  const { storage, data } = setup.options
  if (storage === 'disk' && data !== undefined) run.clearCrashMark = trackCrashes(data, run.log)
  return run.withTasks(node, [answerAgent(() => run.status && run.guard(run.status))])
}

await runProcess(nameOf(argv, 'shardmaster'), lifecycle => new NodeRun(lifecycle).start(start))
