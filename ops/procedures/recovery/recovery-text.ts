// The preview and the result of a forced recovery in words, for shardctl and the dashboard.

import { ranges } from '../../../server/telemetry/logs/move-lines.ts'
import type { NodeView } from '../../cluster-state/cluster-view.ts'
import { lostIn, type RecoveryResult } from './group-recovery.ts'
import { lossOf, type Paragraph, switchOffFirst } from './procedure.ts'
import type { RecoveryPreview } from './recovery-preview.ts'

/** What every preview advises first. */
export const START_INSTEAD =
  'start them instead, except any that an earlier recovery has given up: nothing is lost then.'

/** Returns the paragraphs of the preview. */
export function previewLines(preview: RecoveryPreview): readonly Paragraph[] {
  const { gid, chosen, left } = preview
  const missing = chosen.voters - left.length
  return [
    missing > 0 &&
      `${missing} of ${chosen.voters} replicas of group ${gid} are unreachable or empty. If their ` +
        `disks exist, ${START_INSTEAD}`,
    lossOf(
      'Later acknowledged writes are lost, and the data of the other replicas is quarantined if they return.',
      {
        before: `The group can be recovered from ${chosen.name}, with everything it accepted up to slot ${chosen.accepted}.`,
      },
    ),
    ...(gid === 0 ? [] : [...shardLines(preview), ...effectLines(preview)]),
    ...switchOffLines([preview]),
  ].filter(line => line !== false)
}

/** Names the machines that are given up, and the other replicas that do not respond. */
export function switchOffLines(previews: readonly RecoveryPreview[]): readonly Paragraph[] {
  const machines = lostMachines(previews)
  const replicas = previews.flatMap(({ gid, switchOff }) =>
    switchOff
      .filter(({ machine }) => machine === undefined)
      .map(({ replica, url }) => `${gid}/${replica} (${url || 'being removed'})`),
  )
  const all = [...machines.map(name => `machine ${name}`), ...replicas]
  if (all.length === 0) return []
  const later =
    machines.length > 0
      ? 'They must stay switched off, unless their data is moved away.'
      : 'Start them again only with empty directories.'
  return [
    switchOffFirst(
      `${all.join(', ')}. If they still run behind a partition, they go on ` +
        `acknowledging writes, which will be lost. ${later}`,
    ),
  ]
}

function lostMachines(previews: readonly RecoveryPreview[]): readonly string[] {
  const names = previews.flatMap(({ switchOff }) => switchOff.flatMap(one => one.machine ?? []))
  return [...new Set(names)].sort()
}

/** How groups without agents get their other replicas back. full-strength.ts has the rest. */
export function byHandLines(previews: readonly RecoveryPreview[]): readonly string[] {
  const isByHand = previews.some(({ isManaged }) => !isManaged)
  return isByHand ? [`Each recovered group has one voter: ${BY_HAND}.`] : []
}

const BY_HAND = 'start its other replicas with empty directories'

export function shardLines({ shards, waitsFor }: RecoveryPreview): readonly Paragraph[] {
  const risk = `They need group ${waitsFor.join(', ')}, and are LOST if no group has them.`
  return [
    ...line('Kept', shards.kept, "They continue from the survivor's copy."),
    ...line('Dropped', shards.dropped, 'Another group has them: nothing is lost.'),
    ...line('Fetched', shards.fetched, 'They continue from the copy at their previous group.'),
    ...headOf('LOST', shards.lost).map(head =>
      lossOf(head, { after: `No group has their keys. ${reopenHint(shards.lost)}` }),
    ),
    ...headOf('Waiting', shards.waiting).map(before =>
      lossOf(risk, { before, after: WAITING_HINT }),
    ),
  ]
}

const WAITING_HINT =
  'Start or recover that group. If it is gone for good: shardctl leave GID, then abandon GID for shards from it, and cancel --to GID --force for shards to it.'

export function effectLines({ unfinished }: RecoveryPreview): readonly string[] {
  const open =
    unfinished.length === 0 ? '' : ` Some are unfinished in shards ${ranges(unfinished)}.`
  return [
    `Transactions among the lost writes stay applied in other groups.${open}`,
    'A write that only the survivor had accepted takes effect now, even a transaction that the others ' +
      'aborted, and then perhaps only in the kept shards.',
    'Versions jump above all that were issued, and watchers get a reset.',
  ]
}

export function resultLines(preview: RecoveryPreview, result: RecoveryResult): readonly string[] {
  const { gid, isManaged } = preview
  if (!result.isLeading) return [notLeadingText(preview)]
  return [
    `group ${gid} is available again${isManaged ? '' : `: ${BY_HAND}`}`,
    ...lostLines(result.lost),
    ...line('Still being reconciled', result.pending, 'See shardctl status.'),
  ]
}

export function notLeadingText({ chosen }: RecoveryPreview): string {
  return (
    `the recovery is decided, but ${chosen.url} is not the leader yet: its process has exited, ` +
    'and recovers when it is started again'
  )
}

export function lostLines(lost: readonly number[]): readonly string[] {
  return line('LOST', lost, reopenHint(lost))
}

/** Returns the notes of `shardctl status` on lost and suspended shards; '' if there are none. */
export function recoveryNotes(views: readonly NodeView[]): string {
  const notes = [...lostLines(lostIn(views))]
  for (const { url, status } of views) {
    if (status?.role !== 'leader') continue
    const { recovery, shards } = status.machine
    const suspended = shards.filter(
      ({ isSuspended, phase }) => isSuspended && (phase === 'serving' || phase === 'leaving'),
    )
    const peers = new Set(suspended.flatMap(({ peer }) => (peer === 0 ? [] : [`group ${peer}`])))
    const cause = `Group ${status.gid} was recovered, and waits for ${[...peers].join(', ') || 'later configurations'}.`
    if (recovery?.isFenced)
      notes.push(`Fenced: ${url} leads a log that a recovery of group ${status.gid} has replaced.`)
    else
      notes.push(
        ...line(
          'Suspended',
          suspended.map(({ shard }) => shard),
          cause,
        ),
      )
  }
  return notes.map(note => `\n\n${note}`).join('')
}

export function reopenHint(lost: readonly number[]): string {
  return `Requests fail until they are restored from a backup, or begin empty: shardctl reopen ${ranges(lost)}`
}

function line(title: string, shards: readonly number[], text: string): readonly string[] {
  return headOf(title, shards).map(head => `${head} ${text}`)
}

function headOf(title: string, shards: readonly number[]): readonly string[] {
  if (shards.length === 0) return []
  return [`${title}: ${shards.length === 1 ? 'shard' : 'shards'} ${ranges(shards)}.`]
}
