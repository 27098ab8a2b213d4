// shardctl's commands for a cluster that runs under agents: create, machine, repair and group.

import type { Command } from 'commander'
import type { Run } from '../session.ts'
import { create } from './create.ts'
import { decommission, readmitMachine } from './decommission.ts'
import { drainMachine } from './drain.ts'
import { addGroup } from './group-add.ts'
import { growGroups } from './group-grow.ts'
import { machines } from './machines.ts'
import { overrideMachine } from './override.ts'
import { repairAfter, repairStatus, steer } from './repair.ts'

export function addMachineCommands(program: Command, run: Run): void {
  program
    .command('create')
    .description('found a cluster on empty machines that run shardglass serve; safe to repeat')
    .option('--shards <n>', 'the number of shards, which never changes (default: 64)')
    .option(
      '--replicas <n>',
      'how many replicas each group keeps (default: 3, as soon as there are 3 machines)',
    )
    .option(
      '--wait-seconds <n>',
      'how long to wait (default: 30 s for the machines, then until there is no progress for 300 s)',
    )
    .action(run(create))

  const machine = program.command('machine').description('list, drain and decommission machines')
  machine
    .command('list')
    .description("list the machines and what they run; also the controller's work")
    .action(run(machines))
  machine
    .command('drain <name>')
    .description(
      'prepare a reboot; holds off repair, moves leadership away, and exits with 0 if it may reboot',
    )
    .option('--for <duration>', 'how long it leads no group, and repair leaves it alone', '30min')
    .option('--undo', 'let it lead, and let repair act on it, again')
    .action(run(drainMachine))
  machine
    .command('override <name> <groups...>')
    .description(
      'let a rollout go on despite dead groups; the machine may be given as HOST:BASE_PORT',
    )
    .action(run(overrideMachine))
  withWait(machine.command('decommission <name>'), 'the machine is retired')
    .description('move everything off a machine, then retire it')
    .option('--yes', 'do not ask for confirmation')
    .option('--undo', 'keep the machine; possible until it is retired')
    .action(run(decommission))
  machine
    .command('readmit <name>')
    .description('let a retired machine join again; with its old data folder or an empty one')
    .option('--empty', 'only with an empty one: its old data stays refused')
    .action(run(readmitMachine))

  const repair = program
    .command('repair')
    .description('watch and steer the controller that replaces dead replicas')
  repair
    .command('status')
    .description("show the controller's work and its recent steps")
    .option('--limit <n>', 'maximum number of steps', '20')
    .action(run(repairStatus))
  repair
    .command('pause')
    .description('let the controller move nothing')
    .action(run(session => steer(session, { op: 'pause' })))
  repair
    .command('resume')
    .description('end a pause; also the one after a recovery of the shardmasters')
    .action(run(session => steer(session, { op: 'resume' })))
  repair
    .command('after <duration>')
    .description('set how long a replica may be down until it is replaced; at first 5min')
    .action(run(repairAfter))

  const group = program
    .command('group')
    .description('add or grow groups, on machines that the cluster chooses')
  withWait(group.command('add [gid]'), 'the group has joined and its shards have arrived')
    .description('choose machines for a new group, start it, and join it')
    .option('--replicas <n>', 'how many replicas; default: as many as the other groups have')
    .action(run(addGroup))
  group
    .command('grow [gids...]')
    .description('let groups of one or two replicas grow to three; by default all, with group 0')
    .option('--undo', 'let them keep their sizes')
    .action(run(growGroups))
}

function withWait(command: Command, until: string): Command {
  return command
    .option('--plan', 'only print what would happen')
    .option('--wait', `wait until ${until}`)
    .option(
      '--wait-seconds <n>',
      'how long to wait (default: until there is no progress for 300 s)',
    )
}
