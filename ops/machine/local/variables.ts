// The environment variables that the processes of a cluster read, and the local cluster's `.env`.

import { join, resolve } from 'node:path'
import { FRONT_FLAGS } from '../../../server/etcd/front-flags.ts'
import { variableNames } from '../../../server/process/flags.ts'
import { SHARDKV_FLAGS, SHARDMASTER_FLAGS } from '../../../server/runtime/options.ts'
import { ARCHIVE_FLAGS } from '../../archive/archive-options.ts'
import { localCluster, localFlags } from './defaults.ts'
import { readEnvFile } from './env-file.ts'
import { START_FLAGS } from './flags.ts'
import { ROOT } from './foreman.ts'

/**
 * Variables that only the dashboard reads. They are repeated here because ops/ may not import the
 * dashboard's flags; a test compares the two lists.
 */
const DASHBOARD_ONLY = [
  'NODES',
  'GRAFANA',
  'PEER_URL',
  'READER_TOKEN_FILE',
  'LINK_TOKEN_FILE',
  'OIDC_ISSUER',
  'OIDC_CLIENT_ID',
  'OIDC_CLIENT_SECRET_FILE',
  'OIDC_ROLES',
  'OIDC_GROUPS_CLAIM',
  'OIDC_NAME_CLAIM',
  'OIDC_SCOPES',
  'OIDC_LOGIN_FOR',
]
const WITHOUT_FLAG = ['LOG', 'DIRECT_SOCKETS', 'WATCHDOG', 'MEMORY']

export const PROCESS_VARIABLES: ReadonlySet<string> = new Set([
  ...[SHARDKV_FLAGS, SHARDMASTER_FLAGS, ARCHIVE_FLAGS, FRONT_FLAGS].flatMap(variableNames),
  ...[...DASHBOARD_ONLY, ...WITHOUT_FLAG].map(name => `SHARDGLASS_${name}`),
])

const LOCAL_VARIABLES: ReadonlySet<string> = new Set([
  ...PROCESS_VARIABLES,
  ...variableNames(START_FLAGS),
  'SHARDGLASS_BASE_PORT',
  'SHARDGLASS_PAGES',
])

/**
 * Adds the `.env` beside the Procfile to `env`, whose own values win, and returns warnings. A
 * `.env` in the folder where the installed package is called belongs to the user's application: its
 * settings only cause a warning.
 */
export function applyLocalEnv(
  env: NodeJS.ProcessEnv = process.env,
  root = ROOT,
): readonly string[] {
  const own = readEnvFile(join(root, '.env'), LOCAL_VARIABLES)
  const warnings = [...own.warnings]
  for (const { name, value, place } of own.settings) {
    if (isFixed(name)) warnings.push(`${place}: ${name} has no effect: the local cluster sets it`)
    if (!env[name] || name === 'PATH') env[name] = value
    if (env[name] !== value) warnings.push(`${place}: ${name} is overridden by the environment`)
  }
  const home = env.SHARDGLASS_HOME || root
  for (const { name, value, place } of resolve(home) === root ? [] : foreignSettings(home)) {
    if (LOCAL_VARIABLES.has(name) && env[name] !== value) {
      warnings.push(`${place}: ${name} is not used: set it in the environment`)
    }
  }
  return warnings
}

/** Whether `--local` sets this variable's flag. SHARDGLASS_DATA is exempt: `--local` honours it. */
function isFixed(variable: string): boolean {
  const flags = localFlags(localCluster({}), 'kv1a', '') ?? []
  return variable !== 'SHARDGLASS_DATA' && flags.includes(flagOf(variable))
}

/** SHARDGLASS_LOG_LEVEL → --log-level. */
export function flagOf(variable: string): string {
  return variable.replace('SHARDGLASS_', '--').replaceAll('_', '-').toLowerCase()
}

function foreignSettings(folder: string): ReturnType<typeof readEnvFile>['settings'] {
  try {
    return readEnvFile(join(folder, '.env'), LOCAL_VARIABLES).settings
  } catch {
    return [] // `.env` may be a directory, such as a Python virtual environment
  }
}
