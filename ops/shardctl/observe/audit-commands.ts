// Declares the commands of `shardctl audit`.

import type { Command } from 'commander'
import type { Run } from '../session.ts'

/** Imports the implementation on demand, so that other commands start without its schemas. */
const loaded = () => import('./audit.ts')

export function addAuditCommands(program: Command, run: Run): void {
  program
    .command('audit')
    .description(
      'show what the audit has checked, and any violations; exits with 1 if one is open, and 3 if the archive is down or receives no reports',
    )
    .action(run(async session => (await loaded()).audit(session)))
    .command('acknowledge <ids...>')
    .description('mark violations as dealt with; one that continues is opened again')
    .action(run(async (session, ids: string[]) => (await loaded()).acknowledge(session, ids)))
}
