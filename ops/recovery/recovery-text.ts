// The preview and the result of a forced recovery in words, for shardctl and the dashboard.

import { ranges } from '../../server/telemetry/logs/move-lines.ts'
import type { NodeView } from '../views/cluster-view.ts'
import { lostIn, type RecoveryResult } from './group-recovery.ts'
import type { RecoveryPreview } from './recovery-preview.ts'

/** Returns one string per paragraph. */
export function previewLines(preview: RecoveryPreview): readonly string[] {
  const { gid, chosen, left, switchOff } = preview
  const others = switchOff.map(
    ({ replica, url }) => `${gid}/${replica} (${url || 'being removed'})`,
  )
  const missing = chosen.voters - left.length
  return [
    missing > 0 &&
      `${missing} of ${chosen.voters} replicas of group ${gid} are unreachable or empty. If their ` +
        'disks exist, start them instead: nothing is lost then.',
    `The group can be recovered from ${gid}/${chosen.replica}, with everything it accepted up to ` +
      `slot ${chosen.accepted}. Later acknowledged writes are lost, and the data of the other ` +
      'replicas is quarantined if they return.',
    ...(gid === 0 ? [] : [...shardLines(preview), ...effectLines(preview)]),
    others.length > 0 &&
      `Switch off first: ${others.join(', ')}. If they still run behind a partition, they go on ` +
        'acknowledging writes, which will be lost. Start them again only with empty directories.',
  ].filter(line => line !== false)
}

function shardLines({ shards, waitsFor }: RecoveryPreview): readonly string[] {
  return [
    ...line('Kept', shards.kept, "They continue from the survivor's copy."),
    ...line('Dropped', shards.dropped, 'Another group has them: nothing is lost.'),
    ...line('Fetched', shards.fetched, 'They continue from the copy at their previous group.'),
    ...line('LOST', shards.lost, `No group has their keys. ${reopenHint(shards.lost)}`),
    ...line(
      'Waiting',
      shards.waiting,
      `They need group ${waitsFor.join(', ')}, and are LOST if no group has them. ${WAITING_HINT}`,
    ),
  ]
}

const WAITING_HINT =
  'Start or recover that group. If it is gone for good: shardctl leave GID, then abandon GID for shards from it, and cancel --to GID --force for shards to it.'

function effectLines({ reconciles, unfinished }: RecoveryPreview): readonly string[] {
  if (!reconciles) {
    return [
      'The cluster is below version 3: versions may be issued again, watchers must be restarted, ' +
        'and dropped shards may be served here for a moment. Lost shards block moves until ' +
        'the upgrade is finished.',
    ]
  }
  const open =
    unfinished.length === 0 ? '' : ` Some are unfinished in shards ${ranges(unfinished)}.`
  return [
    `Transactions among the lost writes stay applied in other groups.${open}`,
    'A write that only the survivor had accepted takes effect now, even a transaction that the others ' +
      'aborted, and then perhaps only in the kept shards.',
    'Versions jump above all that were issued, and watchers get a reset.',
  ]
}

export function resultLines(
  { gid, chosen }: RecoveryPreview,
  result: RecoveryResult,
): readonly string[] {
  if (!result.isLeading) {
    return [
      `the recovery is decided, but ${chosen.url} is not the leader yet: its process has exited, ` +
        'and recovers when it is started again',
    ]
  }
  return [
    `group ${gid} is available again: start its other replicas with empty directories`,
    ...line('LOST', result.lost, reopenHint(result.lost)),
    ...line('Still being reconciled', result.pending, 'See shardctl status.'),
  ]
}

/** Returns the notes of `shardctl status` on lost and suspended shards; '' if there are none. */
export function recoveryNotes(views: readonly NodeView[]): string {
  const lost = lostIn(views)
  const notes = [...line('LOST', lost, reopenHint(lost))]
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
  if (shards.length === 0) return []
  return [`${title}: ${shards.length === 1 ? 'shard' : 'shards'} ${ranges(shards)}. ${text}`]
}
