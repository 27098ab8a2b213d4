// Writes what a stopped or quarantined data directory holds as a backup: the native keys and the
// keyspaces of its shards. The catalog may be in another group, so the keyspaces' headers name them.

import type { OfflineState } from '../../../server/runtime/disk/offline-state.ts'
import type { BackupWriter, Written } from './file-writer.ts'
import type { BackupRecord, Cut, Origin } from './records.ts'
import { Contents } from './source.ts'

/** Records are handed to the writer in batches of this size, which bounds the memory. */
const BATCH_BYTES = 256 * 1024

/**
 * Has no identity. The directory's history has parted from its cluster's, so a restore must not take
 * its revisions for ones that the cluster has seen.
 */
export function originOfDirectory({ cluster, config }: OfflineState): Origin {
  return { cluster, shards: config.shards.length, partitioner: config.partitioner }
}

export async function writeDirectory(state: OfflineState, file: BackupWriter): Promise<Written> {
  const contents = new Contents()
  file.hasKeyspaces = state.inventory.keyspaces.length > 0
  let batch: BackupRecord[] = []
  let bytes = 0
  for (const entry of state.entries()) {
    batch.push({ type: 'put', ...entry })
    bytes += entry.key.length + entry.value.length
    if (bytes < BATCH_BYTES) continue
    await contents.write(file, batch)
    batch = []
    bytes = 0
  }
  await contents.write(file, batch)
  return contents.finish(file, cutOf(state))
}

function cutOf(state: OfflineState): Cut {
  const { config, shards: heldShards, version, modifiedAt: at } = state
  const times = config.shards.map(() => 0)
  for (const shard of heldShards) times[shard] = state.timeOf(shard)
  return { at, config: config.num, version, times, heldShards }
}
