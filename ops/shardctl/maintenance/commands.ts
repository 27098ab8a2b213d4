// shardctl's commands for routine operation: health, drain, leader, targets and completion.

import { once } from 'node:events'
import { Argument, type Command } from 'commander'
import { givenPath, invocation } from '../../../server/process/invocation.ts'
import {
  followTargets,
  NO_TARGETS,
  updateTargets,
} from '../../cluster-state/membership/target-file.ts'
import { completionScript, SHELLS, type Shell } from '../completion.ts'
import { refuseRemote } from '../local-path.ts'
import { drain } from '../members/drain.ts'
import { leader } from '../members/leader.ts'
import { health } from '../observe/health.ts'
import { network } from '../observe/network.ts'
import { CODE, type Run, type Session, sayFailure, show } from '../session.ts'

const TARGETS_INTERVAL_MS = 5_000

export function addMaintenanceCommands(program: Command, run: Run): void {
  program
    .command('health')
    .description('name what is wrong and what to do; exits with 0 (good), 1 (not), or 3 (unknown)')
    .action(run(health))
  program
    .command('network')
    .description('show the links between the machines, and their clocks; exit codes as for health')
    .action(run(network))
  program
    .command('drain <node>', { hidden: true })
    .description(
      'like machine drain, for one replica or a host, and needs no agents; exits with 0 if it may stop',
    )
    .option('--undo', 'let it lead again; a restart does this too')
    .action(run(drain))
  program
    .command('leader [gid]')
    .description("show each group's leader, or transfer leadership")
    .option('--to <replica>', 'the new leader, or its machine')
    .action(run(leader))
  program
    .command('targets <file>')
    .description("write all nodes to a file for Prometheus's file_sd_configs")
    .option('--follow', 'keep the file up to date until interrupted')
    .action(run(targets))
  program
    .command('completion')
    .description(
      'print a completion script for bash, zsh or fish; put source <(shardctl completion bash) into ~/.bashrc, or the same with zsh into ~/.zshrc',
    )
    .addArgument(new Argument('<shell>').choices(SHELLS))
    .action((shell: Shell) => void invocation().stdout.write(completionScript(program, shell)))
}

async function targets(
  session: Session,
  path: string,
  flags: { readonly follow?: boolean },
): Promise<number> {
  refuseRemote(path, 'output')
  const shardmasters = [...session.givenMasters, ...session.knownNodes]
  const file = { path: givenPath(path), shardmasters, token: () => session.token }
  const count = await updateTargets(file)
  if (count === null) throw new Error(NO_TARGETS)
  show(session, { targets: count }, `wrote ${count} targets to ${path}`)
  if (flags.follow !== true) return CODE.ok
  const onProblem = (cause: string | null): void => {
    if (cause === null) show(session, { isCurrent: true }, `${path} is up to date again`)
    else sayFailure({ code: 'retrying', detail: `${cause}; retrying` }, session.isJson)
  }
  const following = followTargets({ ...file, onProblem, intervalMs: TARGETS_INTERVAL_MS })
  const { signals } = invocation()
  await Promise.race([once(signals, 'SIGINT'), once(signals, 'SIGTERM')])
  following.stop()
  return CODE.ok
}
