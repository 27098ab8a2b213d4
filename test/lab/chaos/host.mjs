// The product's host of replicas without an agent or TLS: node host.mjs PLAN_AS_JSON
// SIGUSR2 breaks an invariant in each replica in turn. Any other failure ends the process, where the
// run notices it.

import { ReplicaHost } from '../../../dist/ops/machine/host/replica-host.js'
import { runProcess } from '../../../dist/server/process/lifecycle.js'
import { NodeRun } from '../../../dist/server/runtime/node-run.js'

async function start(run) {
  let [turn, isPlanted] = [0, false]
  const host = new ReplicaHost(run, ({ type, gid }) => {
    if (['failure', 'restart'].includes(type) && !isPlanted)
      run.onFatal(new Error(`the replica of ${gid} failed`))
  })
  process.on('SIGUSR2', () => {
    isPlanted = true
    const { keeper } = [...host.slots.values()][turn++ % host.slots.size]
    keeper.node?.driver.fail(new Error('planted failure'))
    isPlanted = false
  })
  host.obey({ sequence: 1, plan: JSON.parse(process.argv[2]) })
  return { stop: () => host.stop() }
}

await runProcess('host', lifecycle => new NodeRun(lifecycle).start(start))
