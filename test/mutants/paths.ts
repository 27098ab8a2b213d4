// Planted bugs in the second path: relays between nodes, and the detours of clients.

import type { Mutant } from './mutant.ts'

const PATHS = 'test/server/network/paths.test.ts'
const RELAY = 'test/server/network/relay.test.ts'
const DETOURS = 'test/server/client/detours.test.ts'

export const PATH_MUTANTS: readonly Mutant[] = [
  {
    name: 'second-path-for-a-starting-peer',
    file: 'server/network/paths.ts',
    find: '        probeDirectly()\n',
    replace: '',
    by: { file: PATHS, test: 'just starting' },
  },
  {
    name: 'second-path-left-for-a-flapping-link',
    file: 'server/network/paths.ts',
    find: 'successes + 1 : 0',
    replace: 'successes + 1 : successes',
    by: { file: PATHS, test: 'a flapping link' },
  },
  {
    name: 'second-path-not-for-a-busy-link',
    file: 'server/network/channel.ts',
    find: 'return this.reportSilence()',
    replace: 'return',
    by: { file: RELAY, test: 'from their true sender' },
  },
  {
    name: 'second-path-closed-under-its-calls',
    file: 'server/network/channel.ts',
    find: 'old?.drain(',
    replace: 'old?.retire(',
    by: { file: RELAY, test: 'has become direct meanwhile' },
  },
  {
    name: 'second-path-to-any-address',
    file: 'server/network/relay.ts',
    find: ' && this.isMember(url)',
    replace: '',
    by: { file: RELAY, test: 'only to nodes of its cluster' },
  },
  {
    name: 'second-path-unknown-to-the-clerk',
    file: 'server/client/router.ts',
    find: 'this.detours.onSilent(target.base)',
    replace: '',
    by: { file: DETOURS, test: 'a Clerk writes through a follower' },
  },
]
