// `shardctl recover`, with the product's preview, guards and decision. The operator switches off what the preview
// names, and the ledger tolerates the loss that it names.

import {
  previewRecovery,
  type RecoveryPreview,
} from '../../../ops/procedures/recovery/recovery-preview.ts'
import { HISTORY_MAX } from '../../../server/base/limits.ts'
import { prefixRange, type StoreReader } from '../../../server/base/store.ts'
import { requestRecovery } from '../../../server/runtime/recovery-request.ts'
import { dataKey, shardRecordKey } from '../../../server/shardkv/layout.ts'
import { decodeShard, isWhole } from '../../../server/shardkv/shard.ts'
import type { ShardkvStatus } from '../../../server/shardkv/status.ts'
import { Random } from '../../support/random.ts'
import type { AnyNode } from '../node.ts'
import type { Effect, Entry, Ledger } from './ledger.ts'
import type { Site } from './site.ts'
import { Terminal } from './terminal.ts'

export class Recoveries {
  hasLostData = false
  areShardmastersEmpty = false
  /** Groups that have lost all their disks at some time. */
  readonly emptied = new Set<number>()
  private readonly site: Site
  private readonly terminal: Terminal
  private readonly ledger: Ledger
  private readonly random: Random
  private requests = 0
  private wasRebuilt = false

  constructor(site: Site, terminal: Terminal, ledger: Ledger) {
    this.site = site
    this.terminal = terminal
    this.ledger = ledger
    this.random = new Random(site.cluster.options.seed, 'recoveries')
  }

  /** False: it was refused, or has to be repeated. */
  async recoverGroup(gid: number): Promise<boolean> {
    const { site, terminal } = this
    const history = await terminal.ask({ type: 'history', limit: HISTORY_MAX })
    if (history?.type !== 'history') return false
    if (site.damaged.has(gid) && !history.configs.some(({ groups }) => gid in groups)) {
      site.uninstall(gid)
      site.damaged.delete(gid)
      site.note('remedy', 'discard a group that is in no configuration', String(gid))
      return false
    }
    if (!(await this.force(gid, history.configs))) return false
    this.replaceOthers(gid)
    site.note('remedy', 'recover a group', String(gid))
    return true
  }

  async recoverShardmasters(): Promise<boolean> {
    const { site, terminal } = this
    this.areShardmastersEmpty ||= site.damaged.get(0) === 'all'
    if (site.damaged.get(0) === 'all') site.switchOn(site.cluster.group(0))
    else if (site.damaged.get(0) !== 'history' && !(await this.force(0, []))) return false
    site.damaged.set(0, 'history')
    const preview = await terminal.ask({ type: 'planRebuild' })
    if (preview?.type !== 'rebuildPlan' || !preview.plan.isComplete) return false
    const { absent: without } = preview.plan
    // Only the groups know which numbers an earlier rebuild took, so those that can return are waited for.
    if (this.wasRebuilt && without.length > 0 && site.world.now < site.faultsUntil + 3_000_000)
      return false
    const nodes = [...site.cluster.kv.values()]
    this.ledger.allowLoss(preview.plan.unlocated, hasAny(nodes))
    const servers = site.cluster.servers(0)
    const reply = await terminal.ask(
      { type: 'rebuild', without, servers, actor: 'operator', reason: '' },
      9_000_000,
    )
    site.trace(
      `rebuild without [${without}]: ${reply?.type === 'refused' ? reply.detail : reply?.type}`,
    )
    if (reply?.type === 'refused' && reply.detail.includes('upgrade finish')) {
      await terminal.ask({ type: 'finishUpgrade', without: [] })
    }
    if (reply?.type !== 'config' || reply.config.num === 0) return false
    const isUnlisted =
      reply.config.addresses?.[0] === undefined && site.cluster.masters.some(node => node.isOff)
    if (isUnlisted && !(await terminal.change({ op: 'address', gid: 0, servers }))) return false
    this.replaceOthers(0)
    this.areShardmastersEmpty = false
    this.wasRebuilt = true
    site.note('remedy', 'recover the shardmasters')
    return true
  }

  /** For a group that has new, empty disks. One that is in no configuration needs no command. */
  async beginEmpty(gid: number): Promise<void> {
    const { site, terminal } = this
    site.switchOn(site.cluster.group(gid))
    const status = site.cluster.leader(gid)?.status()
    if (!status?.formation) return
    const { formation, machine } = status
    if (machine.isDataMissing) {
      if (!(await terminal.change({ op: 'recover', gid, replica: null, formation }))) return
      site.note('remedy', 'begin empty', String(gid))
    } else if (!machine.config) return
    site.damaged.delete(gid)
  }

  /** All disks of the group are about to be lost, and with them the shards that it holds. */
  writeOff(gid: number): void {
    this.emptied.add(gid)
    const { cluster } = this.site
    const [furthest] = cluster.group(gid).sort((a, b) => b.store.applied() - a.store.applied())
    const holders = cluster.group(gid).filter(node => node === furthest || !node.isUp)
    const records = holders.flatMap(
      node => (cluster.machineOf(node).status() as ShardkvStatus).shards,
    )
    const held = records.filter(({ phase }) => phase !== 'releasing' && phase !== 'kept')
    this.ledger.allowLoss(held.map(({ shard }) => shard))
    this.hasLostData = true
  }

  private async force(
    gid: number,
    configs: Parameters<typeof previewRecovery>[0]['configs'],
  ): Promise<boolean> {
    const { site, terminal } = this
    const { cluster } = site
    const preview = previewRecovery({
      gid,
      configs,
      places: cluster.servers(gid),
      views: terminal.views(),
    })
    if (preview.type === 'refused') {
      site.trace(`recover ${gid}: ${preview.detail}`)
      return false
    }
    if ((await this.request(preview, true))?.type !== 'granted') return false
    site.trace(`recover ${gid}/${preview.chosen.replica}: ${JSON.stringify(preview.shards)}`)
    site.switchOff(preview.switchOff.map(({ replica }) => cluster.node(gid, replica)))
    site.damaged.set(gid, 'majority')
    const survivor = cluster.node(gid, preview.chosen.replica)
    if (gid !== 0) this.accept(preview, survivor)
    const decision = await this.request(preview, false)
    if (decision?.type !== 'granted') return false
    site.restartAlone(survivor, decision.ticket)
    return site.time.until(() => survivor.beforeStart === null, 30_000)
  }

  /** What the survivor's route does. Null: the process died. */
  private async request({ gid, chosen }: RecoveryPreview, isDryRun: boolean) {
    const { site } = this
    const { cluster } = site
    const node = cluster.node(gid, chosen.replica)
    const { starts } = node
    const status = node.status()
    if (status === null) return null
    const own = new Terminal(site, node.place)
    const reached = status.members
      .filter(
        ({ replica, incarnation }) =>
          replica !== chosen.replica &&
          own.status(cluster.node(gid, replica))?.incarnation === incarnation,
      )
      .map(({ replica }) => replica)
    const who = { actor: 'operator', reason: '', client: `recovery${this.requests++}` }
    const decision = await requestRecovery(
      { status, reached, formation: chosen.formation, isDryRun, ...who },
      request => own.ask(request),
    )
    if (decision.type !== 'granted') site.trace(`recover ${gid}: ${JSON.stringify(decision)}`)
    return node.isUp && node.starts === starts ? decision : null
  }

  private accept(preview: RecoveryPreview, survivor: AnyNode): void {
    const others = [...this.site.cluster.kv.values()].filter(
      node => node.address.gid !== preview.gid && node.status()?.role === 'leader',
    )
    allowPreviewedLoss(this.ledger, preview, survivor, others)
    this.hasLostData = true
  }

  /** They are to start empty. One of them may come back with its old disk all the same. */
  private replaceOthers(gid: number): void {
    const { site, random } = this
    const others = random.shuffled(site.cluster.group(gid).filter(node => node.isOff))
    site.destroy(others.slice(random.between(0, 1)))
    site.switchOn(others)
    site.damaged.delete(gid)
  }
}

/** `leaders`: those of the other groups. */
export function allowPreviewedLoss(
  ledger: Ledger,
  { shards }: RecoveryPreview,
  survivor: AnyNode,
  leaders: readonly AnyNode[],
): void {
  ledger.allowLoss(shards.kept, hasAny([survivor]))
  ledger.allowRevival(shards, hasAny([survivor]))
  ledger.allowLoss(shards.fetched, hasAny(leaders))
  ledger.allowLoss([...shards.lost, ...shards.waiting])
}

export function hasAny(nodes: readonly Pick<AnyNode, 'store'>[]) {
  return (entry: Entry, effect: Effect) => nodes.some(({ store }) => has(store, entry, effect))
}

/** A key is also absent before its put, so only the shard's version shows a delete. */
function has(store: StoreReader, { shard, key, put }: Entry, effect: Effect): boolean {
  const isPresent = store.get(dataKey(shard, key)) !== undefined
  if (effect === put) return isPresent
  // Unlike `get`, a scan includes what the replica has yet to write to its store.
  const [stored] = store.range(prefixRange(shardRecordKey(shard)))
  if (isPresent || stored === undefined || effect.version === null) return false
  const record = decodeShard(stored[1])
  return isWhole(record) && record.version >= effect.version
}
