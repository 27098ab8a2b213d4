#!/usr/bin/env node
// shardctl: the command-line client of a cluster. Flags can also be set as SHARDGLASS_… variables.
// Without any, it finds the local cluster of the current folder.

import { brokenArgument } from '../server/process/arguments.ts'
import { EXIT_SIGNALLED } from '../server/process/invocation.ts'
import { escaped } from '../server/process/log.ts'
import { guardOutput } from '../server/process/standard-output.ts'
import { isJsonWanted, main, sayUnwritten } from './shardctl/main.ts'
import { CODE, sayFailure } from './shardctl/session.ts'

guardOutput(sayUnwritten)
const broken = brokenArgument()
const exitCode = broken === null ? await main() : refuse(broken)
process.exitCode = exitCode
// An interrupted command does not wait for a pipe that nobody reads.
if (exitCode > EXIT_SIGNALLED) process.exit()

function refuse(argument: string): number {
  const detail = `"${escaped(argument)}" is not UTF-8, which keys and all other arguments must be`
  sayFailure({ code: 'usage', detail }, isJsonWanted())
  return CODE.usage
}
