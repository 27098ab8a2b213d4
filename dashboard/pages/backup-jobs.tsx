// Retires a backup job, after a confirmation.

import { lastBackupOf } from '../../ops/cluster-state/last-backup.ts'
import { retireJob } from '../../ops/procedures/restore/job-retirement.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import { type Action, errorText } from '../page.ts'
import { RETIRE_JOB_PATH } from '../views/backup-panel.tsx'
import { Confirmation, isConfirmed } from '../views/confirmation.tsx'
import { failure } from '../views/failure.tsx'
import { visible } from '../views/html.ts'

const SETTINGS = { section: 'settings', href: '/settings' } as const
const TIMEOUT_MS = 3_000

export const retireJobAction: Action = {
  path: RETIRE_JOB_PATH,
  role: 'admin',
  async run({ services: { reader, clients, audit }, session }, form) {
    const { nodes } = await reader.current()
    const job = lastBackupOf(nodes)?.jobs?.find(({ name }) => name === form.get('job'))?.name
    if (job === undefined) return failure(SETTINGS, 404, 'There is no backup job of that name.')
    if (!isConfirmed(form)) {
      const body = (
        <Confirmation
          title={visible(`Retire the backup job ${job}?`)}
          heading="What will happen"
          action={RETIRE_JOB_PATH}
          fields={[['job', job]]}
          yes={visible(`Retire ${job}`)}
          back={SETTINGS.href}
          session={session}
        >
          <ul>
            <li>The cluster stops expecting its backups, so no alert fires if they stay away.</li>
            <li>
              Its files stay, and can be restored. The job returns if it makes another backup.
            </li>
          </ul>
        </Confirmation>
      )
      return { type: 'show', status: 200, section: 'settings', title: 'Retire a backup job', body }
    }
    const { token, grant } = session
    const access = { shardmasters: clients.of(token).shardmasters, token, timeoutMs: TIMEOUT_MS }
    try {
      await audit.around(grant.name, `retire the backup job ${job}`, () => retireJob(access, job))
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      return failure(SETTINGS, error.status ?? 503, errorText(error))
    }
    await reader.refresh()
    return { type: 'go', to: SETTINGS.href }
  },
}
