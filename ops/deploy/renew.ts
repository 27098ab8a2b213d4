// `shardglass renew`: issues new certificates, and takes the steps to a new CA.

import { join } from 'node:path'
import { parseFlags } from '../../server/process/flags.ts'
import { addNextCa, dropOldCas, switchToNextCa } from './authority.ts'
import { askClusterIfUp } from './cluster.ts'
import { RENEW_FLAGS } from './deploy-flags.ts'
import { DeploymentFolder } from './folder.ts'
import { changeLines, type Lines } from './instructions.ts'
import { machinesOf } from './plan.ts'

const AFTER_RENEWAL = {
  none: [],
  add: ['Give admin/ca.crt to all clients. When everybody has it, run renew --ca switch.'],
  switch: ['When every machine has its new certificate, run renew --ca drop.'],
  drop: ['Give admin/ca.crt to all clients, so that they stop trusting the old CA.'],
}

export async function renew(argv: Lines): Promise<Lines> {
  const { out, days, newKeys, ca } = parseFlags('shardglass renew', RENEW_FLAGS, argv)
  const folder = new DeploymentFolder(out)
  const previous = folder.readPlan()
  const plan = previous.format === 1 ? previous : (await askClusterIfUp(folder, previous)).plan
  if (ca === 'add') addNextCa(folder.admin)
  if (ca === 'switch') switchToNextCa(folder.admin)
  if (ca === 'drop')
    dropOldCas(
      folder.admin,
      machinesOf(plan).map(({ name }) => join(out, name, 'tls/node.crt')),
    )
  const renewal = ca === 'add' || ca === 'drop' ? 'nothing' : 'certificates'
  folder.update(
    previous,
    { ...plan, days: days ?? plan.days },
    { renewal: newKeys ? 'keys' : renewal },
  )
  return [
    `Copy ${join(out, 'MACHINE/tls')} to each machine. Its processes reload it within 5 s.`,
    ...changeLines(folder),
    ...AFTER_RENEWAL[ca ?? 'none'],
  ]
}
