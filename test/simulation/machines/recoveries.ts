// `shardctl recover`, with the product's preview, guards and decision, where a majority is gone for good. The ledger
// tolerates the loss that the preview names.

import type { NodeView } from '../../../ops/cluster-state/cluster-view.ts'
import { lostIn } from '../../../ops/procedures/recovery/group-recovery.ts'
import {
  previewRecovery,
  type RecoveryPreview,
} from '../../../ops/procedures/recovery/recovery-preview.ts'
import { HISTORY_MAX } from '../../../server/base/limits.ts'
import { requestRecovery } from '../../../server/runtime/recovery-request.ts'
import { placesOf } from '../../../server/shardmaster/config/config.ts'
import { withReplica } from '../../../server/shardmaster/members/member-changes.ts'
import type { Ledger } from '../operator/ledger.ts'
import { allowPreviewedLoss, hasAny } from '../operator/recoveries.ts'
import { viewOf } from '../operator/terminal.ts'
import type { Replica } from './replica.ts'
import type { Site } from './site.ts'
import type { Terminal } from './terminal.ts'

export class Recoveries {
  private readonly site: Site
  private readonly terminal: Terminal
  private readonly ledger: Ledger
  private requests = 0
  private isRebuildDue = false

  constructor(site: Site, terminal: Terminal, ledger: Ledger) {
    this.site = site
    this.terminal = terminal
    this.ledger = ledger
  }

  /** One pass, the shardmasters first. Returns false while something is left to recover. */
  async follow(): Promise<boolean> {
    const { site, terminal } = this
    const { groups } = site
    const isLost = (gid: number) => !groups.hasMajority(gid, ({ volume }) => !volume.isLost)
    if (isLost(0)) this.isRebuildDue = (await this.force(0, [])) || this.isRebuildDue
    if (isLost(0) || (this.isRebuildDue && !(await this.rebuild()))) return false
    const lost = groups.needed().filter(isLost)
    for (const gid of lost) {
      const history = await terminal.ask({ type: 'history', limit: HISTORY_MAX })
      if (history?.type === 'history' && (await this.force(gid, history.configs))) {
        site.note('remedy', 'recover a group', String(gid))
      }
    }
    const shards = this.requests === 0 ? [] : lostIn(this.views())
    if (shards.length > 0 && (await terminal.change({ op: 'reopen', shards }))) {
      site.note('remedy', 'reopen')
    }
    return lost.length === 0
  }

  private views(): readonly NodeView[] {
    return this.site.running().map(({ url, node }) => viewOf(url, node.status()))
  }

  private async rebuild(): Promise<boolean> {
    const { site, terminal } = this
    const preview = await terminal.ask({ type: 'planRebuild' })
    if (preview?.type !== 'rebuildPlan' || !preview.plan.isComplete) return false
    const { absent: without, unlocated } = preview.plan
    this.ledger.allowLoss(unlocated, hasAny(site.running().map(({ node }) => node)))
    const request = {
      type: 'rebuild',
      without,
      servers: [],
      actor: 'operator',
      reason: '',
    } as const
    const reply = await terminal.ask(request, 9_000_000)
    site.trace(
      `rebuild without [${without}]: ${reply?.type === 'refused' ? reply.detail : reply?.type}`,
    )
    if (reply?.type !== 'config') return false
    site.note('remedy', 'recover the shardmasters')
    this.isRebuildDue = false
    return true
  }

  private async force(gid: number, configs): Promise<boolean> {
    const { site } = this
    const listed = configs.map(config => placesOf(config, gid)).find(Boolean)
    const machines = site.machines.flatMap(({ volume }) => volume.state.assignment?.record ?? [])
    const places = listed ?? site.groups.places(gid)
    const inputs = { gid, configs, places, machines, views: this.views() }
    const best = previewRecovery(inputs)
    // If only learners are left, the refusal names one.
    const from =
      best.type === 'refused' ? /--from (?:\d+\/)?(\S+)/.exec(best.detail)?.[1] : undefined
    const preview = from === undefined ? best : previewRecovery({ ...inputs, from })
    if (preview.type === 'refused') {
      site.trace(`recover ${gid}: ${preview.detail}`)
      return false
    }
    const survivor = site.listening.get(preview.chosen.url)!.replica
    const { replica, url } = survivor
    if (gid !== 0 && places[replica] !== url) {
      const servers = withReplica(places, replica, url)
      if (!(await this.terminal.change({ op: 'address', gid, servers }))) return false
      site.note('remedy', 'give a removed survivor its address', survivor.name)
    }
    if ((await this.request(preview, survivor, true))?.type !== 'granted') return false
    site.trace(`recover from ${survivor.name}: ${JSON.stringify(preview.shards)}`)
    const others = site.groups.needed().flatMap(one => site.groups.leader(one) ?? [])
    const leaders = others.filter(one => one.gid !== gid && one.gid !== 0).map(({ node }) => node)
    if (gid !== 0) allowPreviewedLoss(this.ledger, preview, survivor.node, leaders)
    const decision = await this.request(preview, survivor, false)
    if (decision?.type !== 'granted') return false
    survivor.exitToRecover(decision.ticket)
    return site.time.until(() => survivor.node.beforeStart === null, 30_000)
  }

  /** What the survivor's route does. Null: its process has ended. */
  private async request({ gid, chosen }: RecoveryPreview, survivor: Replica, isDryRun: boolean) {
    const { site, terminal } = this
    const { process, node } = survivor
    const status = node.status()
    if (status === null) return null
    const reached = site.groups
      .voters(gid, status.members)
      .filter(voter => voter !== survivor && voter.isUp)
      .map(({ replica }) => replica)
    const origin = { actor: 'operator', reason: '', client: `recovery${this.requests++}` }
    const decision = await requestRecovery(
      { status, reached, formation: chosen.formation, isDryRun, ...origin },
      request => terminal.ask(request),
    )
    if (decision.type !== 'granted') site.trace(`recover ${gid}: ${JSON.stringify(decision)}`)
    return survivor.process === process ? decision : null
  }
}
