// `shardglass secret`: writes the secret for the machines of `shardglass serve`, and what their
// admin needs.

import { existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { hashToken, newToken } from '../../../server/http/gate/auth.ts'
import { parseFlags } from '../../../server/process/flags.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import { bundleOf, type ClusterSecret } from '../../agent/served/cluster-secret.ts'
import { SECRET_FLAGS } from '../deploy-flags.ts'
import { DeploymentFolder } from '../folder.ts'
import type { Lines } from '../instructions.ts'
import { createCa } from '../x509.ts'

export async function secret(argv: Lines): Promise<Lines> {
  const { out } = parseFlags('shardglass secret', SECRET_FLAGS, argv)
  const token = newToken()
  const made: ClusterSecret = {
    format: 1,
    revision: 0,
    cas: [createCa()],
    keys: [{ seed: newToken(), admin: { name: 'admin', hash: hashToken(token) } }],
    retiredSeeds: [],
  }
  const files = {
    'admin.token': `${token}\n`,
    'ca.crt': bundleOf(made),
    'cluster.secret': `${JSON.stringify(made)}\n`,
  }
  const taken = Object.keys(files).find(name => existsSync(join(out, name)))
  if (taken) throw new Refusal(`${join(out, taken)} exists already: nothing was written`)
  mkdirSync(out, { recursive: true, mode: 0o700 })
  for (const [name, text] of Object.entries(files)) new DeploymentFolder(out).write(name, text)
  return [`Give ${join(out, 'cluster.secret')} to every machine. Keep admin.token off them.`]
}
