// Free ports for `shardglass start --machines 4`.

import { randomInt } from 'node:crypto'
import { reservePort } from '../../../ops/machine/local/ports.ts'
import { portOf } from '../../../server/shardmaster/fleet/ports.ts'

/** Reserves the ports of four machines with up to three groups, and returns their `--base-port`. */
export async function freeBasePort(): Promise<number> {
  for (;;) {
    const base = 12_000 + randomInt(4_000)
    const ports = [0, 1, 2, 3].flatMap(index =>
      ['agent', 'api', 0, 1, 2, 3, 'archive', 'front', 'dashboard'].map(one =>
        portOf({ basePort: base + 1000 * index }, one),
      ),
    )
    if ((await Promise.all(ports.map(port => reservePort(port)))).every(Boolean)) return base
  }
}
