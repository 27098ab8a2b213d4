// The connections to peers, which all replicas of a host share (network/shared/).

import { PeerNetwork } from '../network/transport.ts'
import type { NodeRun } from './node-run.ts'
import { SharedPart } from './shared-part.ts'

const NETWORK = new SharedPart<PeerNetwork>()

/** The network needs no clean-up: it holds nothing once its last transport has closed. */
export function networkOf(run: NodeRun): PeerNetwork {
  return NETWORK.of(run, () => new PeerNetwork())
}
