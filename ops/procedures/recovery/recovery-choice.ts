// Chooses the recovery procedure that fits a group's current state.

import { type ClusterAccess, readCluster } from './cluster-state.ts'
import { acceptanceProcedure } from './data-acceptance.ts'
import { whyFormerGroupsMatter } from './former-groups.ts'
import { withStrengthSteps } from './full-strength.ts'
import { confirmGroupRecovery, previewGroupRecovery } from './group-recovery.ts'
import { refoundingProcedure } from './group-refounding.ts'
import type { Procedure } from './procedure.ts'
import type { RecoveryPreview, RecoveryRefusal } from './recovery-preview.ts'
import { previewLines, resultLines } from './recovery-text.ts'
import { shardmasterProcedure } from './shardmaster-recovery.ts'

/**
 * Returns the procedure without running it. `from` is the id or name of the replica to recover from.
 * Rejects with a ShardglassError if a request fails.
 */
export async function chooseRecovery(
  access: ClusterAccess,
  gid: number,
  from?: string,
): Promise<Procedure | RecoveryRefusal> {
  const found = await procedureFor(access, gid, from)
  return found.type === 'procedure' ? withStrengthSteps(found, access) : found
}

async function procedureFor(
  access: ClusterAccess,
  gid: number,
  from: string | undefined,
): Promise<Procedure | RecoveryRefusal> {
  if (gid === 0) return shardmasterProcedure(access, from)
  const preview = await previewGroupRecovery(access, gid, from)
  if (preview.type === 'preview') return forcedProcedure(access, preview)
  if (preview.isBlocked) return preview
  const found =
    (await acceptanceProcedure(access, gid)) ??
    (preview.isEmpty ? await refoundingProcedure(access, gid) : null)
  if (found?.type !== 'procedure') return found ?? preview
  const detail = whyFormerGroupsMatter(await readCluster(access))
  return detail === null ? found : { type: 'refused', detail }
}

function forcedProcedure(access: ClusterAccess, preview: RecoveryPreview): Procedure {
  const { gid, left, chosen, shards } = preview
  const rows = left.map(({ name, url, decided, accepted }) => [
    name,
    url,
    String(decided),
    String(accepted),
  ])
  return {
    type: 'procedure',
    title: `Recover group ${gid} from ${chosen.name}`,
    table: [['Replica', 'Address', 'Decided', 'Accepted'], ...rows],
    lines: previewLines(preview),
    json: preview,
    consequences: [chosen.url, chosen.formation, shards],
    async run(options) {
      const result = await confirmGroupRecovery(access, preview, options)
      if (result.type === 'refused') return result
      return { type: result.isLeading ? 'done' : 'decided', lines: resultLines(preview, result) }
    },
  }
}
