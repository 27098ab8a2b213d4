// Retires a backup job, for `shardctl backup retire` and the dashboard.

import type { ShardmasterClient } from '../../../server/client/clerk.ts'
import { AdminCalls, type Credentials, jsonPost } from './admin-calls.ts'

/** Makes the cluster stop expecting backups of the job. Its files are not touched. */
export async function retireJob(
  access: Credentials & { readonly shardmasters: ShardmasterClient },
  job: string,
): Promise<void> {
  const { 0: urls = [] } = await access.shardmasters.members()
  const calls = new AdminCalls(access)
  const request = jsonPost('/v1/backup-jobs/retire', { job })
  await calls.post(urls, () => request).finally(() => calls.close())
}
