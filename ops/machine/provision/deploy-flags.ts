// Flags of the `shardglass` commands that an operator runs beside the machines.

import { TOKEN_NAME } from '../../../server/base/tokens.ts'
import {
  integer,
  listKind,
  parseBaseUrl,
  path,
  valueKind,
} from '../../../server/process/flag-values.ts'
import { flag, repeated, toggle } from '../../../server/process/flags.ts'
import { joinNames, machineList, parseHost } from './flag-kinds.ts'

const machineNames = listKind(
  'a list of different names of machines',
  item => parseHost(item) ?? (/^[\w:][\w.:-]*$/.test(item) ? item : null),
  names => new Set(names).size === names.length,
)

export const ADOPT_FLAGS = {
  out: flag('<dir>', 'the folder that shardglass init wrote, or its admin/', path),
}

export const REFOUND_FLAGS = {
  join: repeated('all', {
    ...flag('<list>', 'all machines, each as HOST or HOST:BASE_PORT', joinNames),
    hasVariable: false,
  }),
  tokenFile: flag('<path>', 'file with an admin token', path),
  tlsCa: flag('<path>', "the CA's certificate", path),
  machines: repeated('all', {
    ...flag(
      '<list>',
      "the new shardmasters' machines (default: the former ones that respond, and others)",
      machineNames.optional(),
    ),
    hasVariable: false,
  }),
  yes: { ...toggle('do it; without it, only print the plan'), hasVariable: false },
}

export const SCALE_CHECK_FLAGS = {
  keep: repeated(
    'all',
    flag('<list>', 'the machines that stay, each as HOST or HOST:BASE_PORT', machineList),
  ),
  within: flag(
    '<suffix>',
    'consider only the machines whose host ends with this',
    valueKind('the end of a host name', text => text.toLowerCase()).default(''),
  ),
  secretFile: flag('<path>', 'the cluster.secret of shardglass secret', path),
  tlsDir: flag('<dir>', "the machines' --tls-dir, if they have one", path.optional()),
}

export const SECRET_FLAGS = {
  out: flag('<dir>', 'folder for cluster.secret, admin.token and ca.crt', path),
  rotate: repeated('refused', {
    ...flag(
      '<step>',
      'replace the secret, its CA and the admin token: steps 1 to 6',
      integer(1, 6).optional(),
    ),
    hasVariable: false,
  }),
  shardmasters: flag(
    '<list>',
    "the cluster's address, to check that all machines have the step before",
    listKind('a list of URLs', parseBaseUrl).optional(),
  ),
  tlsCa: {
    ...flag(
      '<path>',
      'the CAs of machines with --tls-dir (default: ca.crt in --out)',
      path.optional(),
    ),
    hasVariable: false,
  },
  without: repeated('all', {
    ...flag('<list>', 'stolen or dead machines, which are not checked', machineNames.default([])),
    hasVariable: false,
  }),
  filesOnly: { ...toggle('take one of steps 1 to 5 without any check'), hasVariable: false },
  revokeTokens: {
    ...toggle('in step 6, revoke all tokens but the new admin token'),
    hasVariable: false,
  },
  keepTokens: repeated('all', {
    ...flag(
      '<list>',
      'tokens that stay valid; no admin token can (default: none)',
      listKind('a list of token names', item => (TOKEN_NAME.test(item) ? item : null)).default([]),
    ),
    hasVariable: false,
  }),
}
