// A front as a process that tests can kill: front-program.ts PORT SHARDMASTERS PEER_TOKEN [ID…].
// The password `N` reaches the keyspace with the id N, up to 9 or among the IDs.

import { openFront } from '../../../ops/machine/dev/front.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'

const [port, shardmasters, peerToken, ...ids] = process.argv.slice(2)
const byHash = new Map(
  [1, 2, 3, 4, 5, 6, 7, 8, 9, ...ids.map(Number)].map(id => [
    hashToken(String(id)),
    { name: `user${id}`, keyspaces: [{ name: `space${id}`, id }] },
  ]),
)
const tokens = { byHash: hash => byHash.get(hash), onChange: () => () => undefined }
const log = (...line) => console.log('fault', JSON.stringify(line))
await openFront(
  { shardmasters: shardmasters.split(','), peerToken },
  { port: Number(port), log, tokens },
)
console.log('ready')

const parent = process.ppid
setInterval(() => process.ppid === parent || process.exit(1), 1_000)
