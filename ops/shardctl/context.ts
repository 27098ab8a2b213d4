// `--context DIR`: a cluster's addresses, token and CA, from DIR/context.json.

import { join, resolve } from 'node:path'
import type { Command } from 'commander'
import { isRecord } from '../../server/base/json.ts'
import { isCode } from '../../server/credentials/secrets.ts'
import { givenPath } from '../../server/process/invocation.ts'
import { readTextFile } from '../../server/process/text-file.ts'
import { type GlobalOptions, UsageError } from './session.ts'

const PATHS = ['tokenFile', 'tlsCa']
const FIELDS = ['shardmasters', 'endpoints', 'archive', ...PATHS]

/**
 * Merges the global options with the context's. Flags override the context. Environment variables
 * may be meant for another cluster, so they override it only if the context comes from a variable
 * too.
 */
export function optionsInContext(program: Command): GlobalOptions {
  const options = program.opts<GlobalOptions>()
  if (options.context === undefined) return options
  const isFlag = (name: string): boolean => program.getOptionValueSource(name) === 'cli'
  const kept = Object.entries(options).filter(
    ([name, value]) =>
      value !== undefined &&
      (!isFlag('context') || isFlag(name) || ![...FIELDS, 'token'].includes(name)),
  )
  return {
    ...readContext(givenPath(options.context)),
    ...Object.fromEntries(kept),
    timeout: options.timeout,
  }
}

function readContext(folder: string): Readonly<Record<string, string>> {
  const file = join(folder, 'context.json')
  const fields = readJson(file)
  if (!isRecord(fields) || !fields.shardmasters) {
    throw new UsageError(`--context: ${file} names no shardmasters`)
  }
  const entries = Object.entries(fields).map(([name, value]) => {
    if (!FIELDS.includes(name) || typeof value !== 'string') {
      const allowed = `only the strings ${FIELDS.join(', ')} are allowed`
      throw new UsageError(`--context: ${file} has an invalid field "${name}": ${allowed}`)
    }
    return [name, PATHS.includes(name) ? resolve(folder, value) : value]
  })
  return Object.fromEntries(entries)
}

function readJson(file: string): unknown {
  try {
    return JSON.parse(readTextFile(file))
  } catch (error) {
    if (isCode(error, 'ENOENT') || isCode(error, 'ENOTDIR')) {
      throw new UsageError(`--context: ${file} does not exist; name the admin folder of a cluster`)
    }
    throw new UsageError(`--context: cannot read ${file}: ${String(error)}`)
  }
}
