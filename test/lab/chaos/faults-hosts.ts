// Faults of machines whose shardkv replicas share a process and its connections.

import type { Fault } from './faults.ts'
import { NETWORK_FAULTS } from './faults-network.ts'
import { PROCESS_FAULTS } from './faults-process.ts'

const layout = { hosts: true }

/** The rounds of an existing kind, which now hit a replica's whole host. */
function hosted(name: string, like: string, summary: string): Fault {
  const fault = [...PROCESS_FAULTS, ...NETWORK_FAULTS].find(one => one.name === like)
  return { ...fault, name, summary, layout }
}

export const HOST_FAULTS: readonly Fault[] = [
  hosted('kill-host', 'kill-leader', "kill -9 of a leader's host"),
  hosted('kill-hosts', 'kill-group', 'kill -9 of all hosts at once'),
  hosted('pause-host', 'pause-leader', "SIGSTOP of a leader's host for up to 5 s"),
  hosted('cut-host', 'cut-leader', "a leader's host is cut off from all other nodes"),
  {
    name: 'fail-in-host',
    summary: 'a replica fails and restarts inside its host',
    needs: [],
    layout,
    round: async arena => {
      arena.replica(1).signal('SIGUSR2')
      await arena.hold(300, 2_000)
    },
  },
]
