// Opens the machine's API port when a host learns that it is host 0, and keeps its targets current.

import { assert } from '../../../server/base/assert.ts'
import { createAuth, dashboardToken } from '../../../server/http/gate/auth.ts'
import type { DrainLimits } from '../../../server/http/port.ts'
import { API_SERVER_FLAGS } from '../../../server/http/server-flags.ts'
import { parseFlags } from '../../../server/process/flags.ts'
import type { ListeningSocket } from '../../../server/process/listening-socket.ts'
import type { ShardkvHost } from '../../../server/runtime/shardkv-host.ts'
import type { RelayCounts } from '../../../server/shardmaster/fleet/report.ts'
import { processTls } from '../../../server/tls/process-tls.ts'
import { FILES } from '../agent/folder.ts'
import type { HostPlan } from '../agent/host-protocol.ts'
import { listenAddress } from '../agent/programs.ts'
import { ApiPort } from './api-port.ts'
import { type ApiTargets, apiTargetsOf } from './api-targets.ts'

export class MachineApi {
  private readonly open: (plan: HostPlan) => ApiPort
  private targets: ApiTargets = {
    keys: [],
    shardmasters: [],
    any: [],
    agent: [],
    ownPorts: [],
    planned: [],
  }
  private port: ApiPort | null = null

  /** Throws a Refusal if the peer token or a setting cannot be read. */
  constructor(host: ShardkvHost) {
    const tls = processTls()
    assert(tls !== null, 'a host has loaded its certificate')
    const { corsOrigin = [] } = parseFlags(
      'start-host',
      { corsOrigin: API_SERVER_FLAGS.corsOrigin },
      [],
    )
    const peerTokens = host.peerTokensIn(FILES.peerToken)
    // The replica that serves a request checks its token.
    const auth = createAuth({ tokens: [], peerTokens })
    this.open = ({ machine }) =>
      new ApiPort({
        tls,
        auth,
        host,
        corsOrigins: corsOrigin,
        log: host.run.log,
        address: listenAddress(machine, 'api'),
        readerToken: () => dashboardToken(peerTokens()[0] ?? ''),
        targets: () => this.targets,
      })
  }

  get isClosed(): boolean {
    return this.port?.isClosed === true
  }

  get socket(): ListeningSocket | null {
    return this.port?.socket ?? null
  }

  get relayed(): RelayCounts | null {
    return this.port?.relayed ?? null
  }

  follow(plan: HostPlan): void {
    if (plan.index !== 0) return
    this.targets = apiTargetsOf(plan)
    this.port ??= this.open(plan)
  }

  async drain(limits: DrainLimits): Promise<void> {
    await this.port?.drain(limits)
  }

  async stop(): Promise<void> {
    await this.port?.stop()
  }
}
