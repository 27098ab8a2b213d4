// The state of the overview's guide: whether the cluster is still free of users' keys, and where the
// steps that were taken have led. Only the cluster's keys decide whether the guide is shown, so it
// outlasts a restart of the dashboard.

import type { ClusterView } from './cluster-view.ts'
import { groupsOf } from './groups.ts'
import type { KeyAccess } from './key-client.ts'
import { hasOtherKeys, SAMPLE_KEYS_MAX } from './sample-keys.ts'
import { SampleTraffic } from './sample-traffic.ts'

export const STEPS = ['write', 'traffic', 'group', 'leader'] as const
export type Step = (typeof STEPS)[number]

/** How often the keys are listed while their number changes, and while it does not. */
const LIST_INTERVAL_MS = { changed: 3_000, same: 30_000 }
/** How long a cluster that had users' keys must be empty. Locks and queues often empty one briefly. */
const RETURN_MS = 30_000

export class Guide {
  readonly traffic: SampleTraffic
  /** Step → the page that shows its result. */
  readonly results = new Map<Step, string>()
  /** The steps that are being taken, which two admins must not take at once. */
  readonly running = new Set<Step>()
  private readonly nowMs: () => number
  private isShown = false
  /** When users' keys were last seen; null if the cluster has been empty since. */
  private usedAt: number | null = null
  private listed: { keys: number; at: number; done: Promise<unknown> } | null = null

  constructor(options: ConstructorParameters<typeof SampleTraffic>[0]) {
    this.nowMs = options.nowMs
    this.traffic = new SampleTraffic(options)
  }

  /**
   * Whether the guide is shown. While that cannot be told, the last answer stands. `access` is null
   * for a viewer who may not list keys.
   */
  async applies(view: ClusterView, access: KeyAccess | null): Promise<boolean> {
    const keys = keysIn(view)
    if (keys === null) return this.isShown
    if (keys === 0) {
      if (this.usedAt === null || this.nowMs() - this.usedAt >= RETURN_MS) this.note(false)
    } else if (keys > SAMPLE_KEYS_MAX || this.usedAt !== null || hasKeyspaceKeys(view))
      this.note(true)
    else if (access !== null) await this.listIfDue(keys, access)
    else if (this.results.size === 0) return false
    return this.isShown
  }

  /** Lists the keys now. Resolves to whether users have any; null if that cannot be told. */
  async findUse(access: KeyAccess): Promise<boolean | null> {
    const isUsed = hasKeyspaceKeys(access.view) || (await hasOtherKeys(access))
    if (isUsed !== null) this.note(isUsed)
    return isUsed
  }

  private listIfDue(keys: number, access: KeyAccess): Promise<unknown> {
    const { listed } = this
    const at = this.nowMs()
    const intervalMs = LIST_INTERVAL_MS[listed?.keys === keys ? 'same' : 'changed']
    if (listed !== null && Math.abs(at - listed.at) < intervalMs) return listed.done
    this.listed = { keys, at, done: this.findUse(access) }
    return this.listed.done
  }

  private note(isUsed: boolean): void {
    this.isShown = !isUsed
    this.usedAt = isUsed ? this.nowMs() : null
    if (!isUsed) return
    this.results.clear()
    // Its button goes with the guide.
    void this.traffic.stop()
  }
}

/** The guide writes none, and a list of keys does not show them. */
function hasKeyspaceKeys(view: ClusterView): boolean {
  return groupsOf(view).some(({ held }) => held.some(({ keyspaceKeys = 0 }) => keyspaceKeys > 0))
}

/** The number of keys in the cluster; null if a group does not report all that it should have. */
function keysIn(view: ClusterView): number | null {
  const groups = groupsOf(view).filter(({ gid }) => gid > 0)
  const isUnknown = groups.some(
    ({ isMember, keys, held }) => (isMember && keys === null) || held.some(({ isLost }) => isLost),
  )
  const isDataMissing = view.nodes.some(({ status }) => status?.machine.isDataMissing)
  if (view.config === null || isUnknown || isDataMissing) return null
  return groups.reduce((sum, { keys }) => sum + (keys ?? 0), 0)
}
