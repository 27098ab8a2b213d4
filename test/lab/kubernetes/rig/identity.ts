// Who the sandbox's root is. A kubelet that runs as the machine's root rewrites kernel settings of
// the whole machine; as an unprivileged user it cannot.

import { readFileSync } from 'node:fs'

/** The first of the machine's user and group ids that the sandbox uses. */
export const SANDBOX_ID = 200_000
export const ID_MAP = `0 ${SANDBOX_ID} 65536`

export function requireSandbox(): void {
  const map = readFileSync('/proc/self/uid_map', 'utf8').trim().replace(/\s+/g, ' ')
  if (map !== ID_MAP) throw new Error('not in the sandbox: use npm run lab -- kubernetes')
}
