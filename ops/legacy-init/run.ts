// `shardglass run DIR`: runs a machine's agent. A folder of an earlier release has no machine.json;
// it is checked, and its Procfile runs under foreman.

import { constants, existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { readSecret } from '../../server/credentials/secrets.ts'
import { accessProblem } from '../../server/process/file-access.ts'
import { hostPort } from '../../server/process/flag-values.ts'
import { EXIT, Refusal } from '../../server/process/lifecycle.ts'
import { readTextFile } from '../../server/process/text-file.ts'
import { retryTransient, transient } from '../../server/process/transient.ts'
import { TlsContext } from '../../server/tls/tls-context.ts'
import { isManaged } from '../agent/folder.ts'
import { checkAddress, printWait, runAgent } from '../agent/start.ts'
import { ROOT, startForeman, stopOnSignal } from '../local/foreman.ts'
import { readMachineEnv } from '../provision/machine-env.ts'

const PROCFILE_LINE = /^(?:$|#|[\w-]+:\s*\S)/

/** Resolves with the exit code when all processes have stopped. */
export async function run(argv: readonly string[]): Promise<number> {
  const command = new Command('shardglass run')
    .argument('<dir>', "this machine's folder, as shardglass init wrote it")
    .option(
      '--agent-only',
      'for supervisors: refuse a folder without machine.json, and wait while the folder or its port is in use',
    )
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : EXIT.refused))
    .parse(argv, { from: 'user' })
  const [folder = ''] = command.args
  const isSupervised = command.opts().agentOnly === true
  // A relative path would stay in a working directory that the mount hides.
  const check = (): void => checkMounted(resolve(folder))
  await (isSupervised ? retryTransient(check, printWait) : check())
  if (isSupervised || isManaged(folder)) {
    await runAgent(resolve(folder), isSupervised)
    return EXIT.stopped
  }
  await retryTransient(() => checkFolder(folder), printWait)
  const { variables, warnings } = readMachineEnv(folder)
  for (const warning of warnings) console.error(`shardglass run: warning: ${warning}`)
  const env = {
    SHARDGLASS: join(ROOT, 'ops/shardglass.sh'),
    NODE: process.execPath,
    ...variables,
    SHARDGLASS_ENV_APPLIED: 'yes',
  }
  // npm passes no signal on, so behind npx the end of the parent has to count as one.
  const isDaemon = process.env.npm_command === undefined && !process.stdout.isTTY
  return await stopOnSignal(startForeman(resolve(folder), env), { isDaemon })
}

function checkMounted(folder: string): void {
  const denied = accessProblem(folder, constants.R_OK)
  if (denied === null && existsSync(folder) && !isEmpty(folder)) return
  const problem = denied ?? `${folder} is missing or empty`
  throw transient(
    new Refusal(`${problem}: mount it, or name one machine's folder, such as DIR/10.0.0.1`),
  )
}

function isEmpty(folder: string): boolean {
  return statSync(folder).isDirectory() && readdirSync(folder).length === 0
}

/** The supervisors would restart for ever what fails for these reasons. */
async function checkFolder(folder: string): Promise<void> {
  const procfile = join(folder, 'Procfile')
  if (!existsSync(procfile)) {
    throw new Refusal(`${procfile} does not exist: name one machine's folder, such as DIR/10.0.0.1`)
  }
  const text = readTextFile(procfile).replace(/^#.*/gm, '')
  // Foreman reads the bytes as UTF-8, and reports any line that it cannot parse as a missing file.
  const bad = readFileSync(procfile, 'utf8')
    .split('\n')
    .findIndex(line => !PROCFILE_LINE.test(line))
  if (bad >= 0) {
    throw new Refusal(
      `${procfile}:${bad + 1} must be NAME: COMMAND, a comment or empty, in UTF-8 without a byte-order mark`,
    )
  }
  const values = (flag: string): string[] =>
    [...text.matchAll(new RegExp(` --${flag} '?([^\\s']+)`, 'g'))].map(([, value = '']) => value)
  const paths = (flag: string): string[] => values(flag).map(path => resolve(folder, path))
  for (const secret of new Set([...paths('peer-token-file'), ...paths('tokens-file')]))
    readSecret(secret)
  const [tlsCert, tlsKey, tlsCa] = ['tls-cert', 'tls-key', 'tls-ca'].map(flag => paths(flag)[0])
  await TlsContext.open({ tlsCert, tlsKey, tlsCa }, { isPeer: true })
  for (const address of values('listen')) {
    const { data: place } = hostPort.safeParse(address)
    if (place !== undefined) await checkAddress(place)
  }
}
