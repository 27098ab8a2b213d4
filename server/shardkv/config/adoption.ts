// The log commands that adopt a configuration, whole or as a delta (shardmaster/config/delta.ts).

import { assert } from '../../base/assert.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { applyDelta, deltaOf, isBaseOf } from '../../shardmaster/config/delta.ts'
import type { Command } from '../wire/command.ts'

type WholeAdoption = Extract<Command, { type: 'config' | 'configExcept' }>
export type Adoption = WholeAdoption | Extract<Command, { type: 'configDelta' }>

/** The shortest command that adopts `config` after `adopted`, without the moves of `skipped`. */
export function adoptionOf(
  adopted: Config | null,
  { config, skipped }: { readonly config: Config; readonly skipped: readonly number[] },
): Adoption {
  const delta = deltaOf(adopted, config)
  if (delta !== null) return { type: 'configDelta', delta, skipped }
  return skipped.length === 0
    ? { type: 'config', config }
    : { type: 'configExcept', config, skipped }
}

/**
 * The command with its whole configuration. Null for a delta from another configuration than the
 * adopted one, as when two successive leaders have proposed it.
 */
export function expandAdoption(adopted: Config | null, command: Adoption): WholeAdoption | null {
  if (command.type !== 'configDelta') return command
  if (!isBaseOf(adopted, command.delta)) return null
  const config = applyDelta(adopted, command.delta)
  // A replica that skipped the command would keep serving shards that its group has given away.
  assert(config !== null, "a replica's stored configuration equals that of its leader")
  return { type: 'configExcept', config, skipped: command.skipped }
}
