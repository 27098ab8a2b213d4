// The paths through shardctl. Its commands are parsed and run in this process: one process a case
// would take minutes.

import { isUtf8 } from 'node:buffer'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Command, CommanderError } from 'commander'
import { addKeyCommands } from '../../../ops/shardctl/keys/commands.ts'
import { CODE, type Session, UsageError } from '../../../ops/shardctl/session.ts'
import {
  bytesOf,
  type Call,
  failure,
  isAtomic,
  jsonOf,
  lastResult,
  msOf,
  type Path,
  type Seen,
} from './path.ts'

export function shardctlPaths(session: Session, folder: string): Record<string, Path> {
  // One command at a time: they share standard output.
  let queue: Promise<unknown> = Promise.resolve()
  const run = (args: readonly string[], read: (printed) => Seen) => {
    const running = queue.then(() => printedBy(session, args))
    queue = running.catch(() => null)
    return running.then(read, error =>
      error instanceof UsageError || error instanceof CommanderError
        ? { outcome: 'refused' }
        : failure(error),
    )
  }
  return {
    shardctl: {
      // Other bytes come from standard input; `get --ttl` takes no time.
      can: ({ op, value, ttlMs }) =>
        (value === undefined || isUtf8(value)) && !(op === 'get' && ttlMs),
      run: call => run(argumentsOf(call), seenIn),
    },
    'shardctl atomic': {
      can: isAtomic,
      run: call =>
        run(['atomic', '--results', JSON.stringify({ ops: [jsonOf(call)] })], lastResult),
    },
    import: {
      // A file has no options. A TTL of 0 is what export writes for a key that is about to expire.
      can: ({ op, condition, keepTtl, typo, ttlMs }) =>
        op === 'put' && !condition && !keepTtl && !typo && ttlMs !== 0,
      run({ key, value, ttlMs }) {
        const file = join(folder, 'import.jsonl')
        const line = { key, base64: value.toString('base64'), ttl: ttlMs && ttlMs / 1000 }
        writeFileSync(file, `${JSON.stringify(line)}\n`)
        return run(['import', file], () => ({ outcome: 'done' }))
      },
    },
  }
}

async function printedBy(session: Session, args: readonly string[]) {
  const program = new Command().exitOverride().configureOutput({ writeErr: () => {} })
  let code = CODE.ok
  addKeyCommands(program, work => async (...parts) => {
    code = await work(session, ...parts)
  })
  const writers = [process.stdout.write, process.stderr.write]
  process.stderr.write = () => true
  let printed = ''
  process.stdout.write = text => {
    printed += text
    return true
  }
  try {
    await program.parseAsync(args, { from: 'user' })
  } finally {
    process.stdout.write = writers[0]
    process.stderr.write = writers[1]
  }
  if (code === CODE.usage) throw new UsageError(printed)
  return JSON.parse(printed)
}

function argumentsOf({ op, key, value, amount, condition = {}, ttlMs, keepTtl, typo }: Call) {
  const ttl = ttlMs === undefined ? undefined : `${ttlMs}ms`
  const flags = [
    'ifVersion' in condition && `--if-version=${condition.ifVersion}`,
    condition.ifAbsent && '--if-absent',
    condition.ifPresent && '--if-present',
    op !== 'touch' && ttl && `--ttl=${ttl}`,
    keepTtl && '--keep-ttl',
    typo && '--typo',
  ]
  const operand = op === 'touch' ? ttl : (value ?? amount)
  const operands = operand === undefined ? [key] : [key, String(operand)]
  return [op === 'delete' ? 'del' : op, ...flags.filter(Boolean), '--', ...operands]
}

function seenIn({ value, previous, version, ttl }): Seen {
  if (value === null) return { outcome: 'absent' }
  const seen = { outcome: 'done', returned: bytesOf(previous?.value ?? value), ttlMs: msOf(ttl) }
  return version === undefined ? seen : { ...seen, version }
}
