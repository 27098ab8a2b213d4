// Declares the commands of `shardctl audit`.

import type { Command } from 'commander'
import type { Run } from '../session.ts'

/** Imports the implementation on demand, so that other commands start without its schemas. */
const loaded = () => import('./audit.ts')

const EXIT_CODES = `
Exit codes: 0 no open violation, 1 open violations, 3 the archive is down or receives no reports`

export function addAuditCommands(program: Command, run: Run): void {
  program
    .command('audit')
    .description('show what the audit has checked, what it has not seen, and violations')
    .addHelpText('after', EXIT_CODES)
    .action(run(async session => (await loaded()).audit(session)))
    .command('acknowledge <ids...>')
    .description('mark violations as dealt with; one that continues is opened again')
    .action(run(async (session, ids: string[]) => (await loaded()).acknowledge(session, ids)))
}
