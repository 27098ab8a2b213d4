// `shardglass check-scale`: whether a cluster can do without the machines that are not to be kept.
// The Helm chart runs it before each upgrade and rollback, with the machines' own credentials.

import { ShardmasterClient } from '../../../server/client/clerk.ts'
import { callJson } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { dashboardToken } from '../../../server/http/gate/auth.ts'
import { type OptionsOf, parseFlags } from '../../../server/process/flags.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import { type Place, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { isSilent, type MachineView } from '../../../server/shardmaster/fleet/view.ts'
import { FOUNDING_PATH } from '../agent/founding/listed-machines.ts'
import { clusterOf, STANDING } from '../agent/founding/volume.ts'
import { readTlsDir } from '../agent/served/certificate-source.ts'
import {
  bundleOf,
  type ClusterSecret,
  joinTokensOf,
  peerTokenOf,
  readClusterSecret,
} from '../agent/served/cluster-secret.ts'
import { joinPlaces } from '../agent/served/own-address.ts'
import { SCALE_CHECK_FLAGS } from '../provision/deploy-flags.ts'
import { issueCertificate } from '../provision/x509.ts'
import { type Lines, TIMEOUT_MS, withClient } from './agents.ts'

type Flags = OptionsOf<typeof SCALE_CHECK_FLAGS>

/**
 * The exit code if a machine that runs would go, as shardctl's for a conflict. The chart then always
 * refuses. After any other failure it refuses only a lower count, so an outage can be rolled back.
 */
export const WOULD_STOP_MACHINES = 4

/** Two of any three machines may be down while the cluster is repaired. */
const ASKED_MACHINES = 3

/** Resolves to the exit code and the verdict. Rejects if the cluster gives none. */
export async function checkScale(argv: Lines): Promise<{ code: number; text: string }> {
  const flags = parseFlags('shardglass check-scale', SCALE_CHECK_FLAGS, argv)
  const places = joinPlaces({ join: flags.keep, basePort: undefined })
  const kept = new Set(places.map(({ host }) => host))
  const leaving = (await machinesOf(places.slice(0, ASKED_MACHINES), flags)).filter(
    ({ state, host }) => state !== 'retired' && host.endsWith(flags.within) && !kept.has(host),
  )
  if (leaving.length === 0) return { code: 0, text: 'every machine in service is kept' }
  const text = [
    'these machines would go, and are not retired. First run:',
    ...new Set(leaving.map(({ name }) => `  shardctl machine decommission ${name} --wait`)),
  ].join('\n')
  if (leaving.every(isSilent)) throw new Refusal(text)
  return { code: WOULD_STOP_MACHINES, text }
}

/** Reads the registry as the dashboard does, whose token counts only with a machine's certificate. */
async function machinesOf(asked: readonly Place[], flags: Flags): Promise<readonly MachineView[]> {
  const secret = readClusterSecret(flags.secretFile)
  const host = asked[0]?.host ?? ''
  const tls =
    flags.tlsDir === undefined
      ? { ...issueCertificate(secret.cas[0], host, { days: 1 }), ca: bundleOf(secret) }
      : await readTlsDir(flags.tlsDir, { host })
  const connections = new Connections({ perNode: 1, tls })
  try {
    const { cluster, shardmasters } = await clusterAt(asked, secret, connections)
    const token = dashboardToken(peerTokenOf(secret.keys[0].seed, { cluster }))
    const client = new ShardmasterClient(
      { shardmasters, token, timeoutMs: TIMEOUT_MS },
      connections,
    )
    return (await withClient(client, 'list the machines', () => client.machines(0))).machines
  } finally {
    await connections.close()
  }
}

/** The id of the machines' cluster, and the base URLs of its shardmasters. */
async function clusterAt(
  asked: readonly Place[],
  secret: ClusterSecret,
  connections: Connections,
): Promise<{ readonly cluster: string; readonly shardmasters: readonly string[] }> {
  const token = joinTokensOf(secret)[0]
  const call = { path: FOUNDING_PATH, token, timeoutMs: TIMEOUT_MS, connections }
  const urls = asked.map(place => urlAt(place, 'agent'))
  const replies = await Promise.all(urls.map(url => callJson(url, call, STANDING)))
  const members = replies.flatMap(({ value }) => (value?.isAdmitted ? value : []))
  const member = members.find(({ isLive }) => isLive) ?? members[0]
  const founding = member && clusterOf(member.volume)
  if (founding) return { cluster: founding.id, shardmasters: member.shardmasters.filter(Boolean) }
  const causes = replies.map(({ error }, at) => `${urls[at]}: ${error?.reason ?? 'no cluster'}`)
  throw new Refusal(`cannot list the machines: ${causes.join('; ')}`)
}
