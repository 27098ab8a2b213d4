// Parses the forms that change the fleet, and names their actions.

import { ambiguityOf, durationOf, periodText } from '../../server/base/duration.ts'
import { GID_MAX, GROUP_SERVERS_MAX } from '../../server/base/limits.ts'
import type { FleetAction } from '../../server/client/shardmaster/fleet.ts'
import { plural } from '../views/format.ts'
import { wholeParam } from './params.ts'

/** `refoundGroup` belongs to a recovery, and the backup's schedule to shardctl. */
export type FormAction = Exclude<
  FleetAction,
  { op: 'refoundGroup' | 'scheduleBackups' | 'pauseBackups' }
>

/** The fields that `parseAction` reads. */
export const ACTION_FIELDS = ['op', 'name', 'for', 'gid', 'size', 'to', 'empty'] as const

/** The action that a form asks for, or what is wrong with the form. */
export function parseAction(form: URLSearchParams): FormAction | string {
  const [op, name = '', time = '', gid = '', size = '', to, empty] = ACTION_FIELDS.map(field =>
    form.get(field)?.trim(),
  )
  const micros = time === '0' ? 0 : durationOf(time)
  const badTime = ambiguityOf(time) ?? `Give a time with its unit, such as 15min, not “${time}”.`
  switch (op) {
    case 'pause':
    case 'resume':
      return { op }
    case 'repairAfter':
      return micros === null ? badTime : { op, ms: Math.ceil(micros / 1000) }
    case 'drain':
      if (name === '') return 'Name a machine.'
      return micros === null ? badTime : { op, name, forMs: Math.ceil(micros / 1000) }
    case 'decommission':
    case 'recommission':
      return name === '' ? 'Name a machine.' : { op, name }
    case 'readmit':
      return name === '' ? 'Name a machine.' : { op: empty ? 'admit' : op, name }
    case 'balancer':
      if (to !== 'on' && to !== 'off') return 'Turn the balancer on or off.'
      if (to === 'off' || time === '') return { op, isOn: to === 'on', holdMs: null }
      return micros === null ? badTime : { op, isOn: true, holdMs: Math.ceil(micros / 1000) }
    case 'grow':
      return { op, gids: [], isOn: to !== 'off' }
    case 'addGroup':
      return parseGroup(gid, size)
    default:
      return 'Choose an action on the Machines page.'
  }
}

function parseGroup(gidText: string, sizeText: string): FormAction | string {
  const gid = wholeParam(gidText, 1, GID_MAX)
  const size = wholeParam(sizeText, 1, GROUP_SERVERS_MAX)
  if (gid === null && gidText !== '') return `A group's id is from 1 to ${GID_MAX}.`
  if (size === null && sizeText !== '') return `A group has 1 to ${GROUP_SERVERS_MAX} replicas.`
  return { op: 'addGroup', gid, size }
}

/** The action as an order, for its heading, its button and the audit log. */
export function actionText(action: FormAction): string {
  switch (action.op) {
    case 'pause':
    case 'resume':
      return `${action.op} the controller`
    case 'repairAfter':
      return `repair after ${periodText(action.ms)}`
    case 'drain':
      if (action.forMs === 0) return `end the drain of ${action.name}`
      return `drain ${action.name} for ${periodText(action.forMs)}`
    case 'decommission':
      return `decommission ${action.name}`
    case 'recommission':
      return `undo the decommission of ${action.name}`
    case 'readmit':
      return `readmit ${action.name}`
    case 'admit':
      return `readmit ${action.name} with an empty data folder`
    case 'balancer':
      if (typeof action.holdMs !== 'number')
        return `turn the balancer ${action.isOn ? 'on' : 'off'}`
      return `balance with a hold of ${periodText(action.holdMs)}`
    case 'grow':
      return action.isOn ? 'let small groups grow' : 'keep the size of small groups'
    case 'addGroup': {
      const group = action.gid === null ? 'a group' : `group ${action.gid}`
      return `add ${group}${action.size === null ? '' : ` with ${plural(action.size, 'replica')}`}`
    }
  }
}
