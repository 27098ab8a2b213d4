// `shardctl network`: the links between the machines, and their clocks.

import { allReplicas } from '../members/replicas.ts'
import { namesIn } from '../names.ts'
import { CODE, type Session, show } from '../session.ts'

export async function network(session: Session): Promise<number> {
  // Loaded on demand: shardctl's key commands should not wait for zod.
  const { isFaulty, networkOf, readLinks } = await import('../../cluster-state/network.ts')
  const { networkText } = await import('../../cluster-state/network-text.ts')
  const { token } = session
  const replicas = await allReplicas(session)
  const reports = await Promise.all(replicas.map(({ url }) => readLinks(url, { token })))
  const view = networkOf(reports, await namesIn(session, replicas))
  show(session, view, networkText(view))
  if (view.links.some(isFaulty) || view.machines.some(one => one.isClockOff)) return CODE.notMet
  return view.machines.every(one => one.isReporting) ? CODE.ok : CODE.unavailable
}
