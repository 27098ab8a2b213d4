// The step-by-step replay of one election.

import { timelineText } from '../../ops/archive/timeline-text.ts'
import { replicaNames } from '../../ops/cluster-state/replica-names.ts'
import { durationFormat } from '../../ops/cluster-state/time-scale.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { queryArchive } from '../model/archive-result.ts'
import { electionIn, electionPhases, electionReplay, isWon } from '../model/election.ts'
import { groupName } from '../model/groups.ts'
import type { Replay } from '../model/replay.ts'
import { Missing, page } from '../page.ts'
import { time } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { plainTimelineText } from '../views/plain-words.ts'
import { Player, StepTable, stepOf } from '../views/replay-player.tsx'
import { Time } from '../views/times.tsx'

type ElectionModel = { readonly gid: number; readonly span: ArchivedSpan; readonly replay: Replay }

const ABSENT =
  'The archive has no election with this id. Its trace may have expired, or not have arrived yet.'

const LEGEND = [
  ['wait', 'preparing its ballot'],
  ['work', 'waiting for promises'],
  ['message', 'message'],
  ['decision', 'promise that completed the quorum'],
] as const

export const electionPage = page<ElectionModel>({
  path: '/elections/{id}',
  role: 'reader',
  section: 'traces',
  title: titleOf,
  async load({ services, session, query, params: { id = '' } }) {
    if (!/^[0-9a-f]{32}$/.test(id))
      return new Missing(400, 'A trace id must have 32 hexadecimal digits.')
    const { reader, clients } = services
    const found = await queryArchive(clients.of(session.token).archive, one => one.trace(id))
    if (found.problem !== null) return new Missing(503, found.problem)
    const span = electionIn(found.value?.spans ?? [], query.get('span'))
    if (span === undefined) return new Missing(404, ABSENT)
    const replay = electionReplay(span, replicaNames(await reader.current(), reader.names))
    return { gid: span.gid ?? 0, span, replay }
  },
  view(model, { query }) {
    const { gid, span, replay } = model
    const path = `/elections/${span.traceId}`
    const playing = { replay, step: stepOf(query, replay), path, spanId: span.spanId }
    const figure = { phases: electionPhases(replay), legend: LEGEND, role: 'candidate' }
    return (
      <>
        <div class="heading-row">
          <h1>{titleOf(model)}</h1>
          <p class="buttons">
            <a href={`/groups/${gid}`}>{groupName(gid)}</a>
            <a href={`/traces/${span.traceId}`}>whole trace</a>
          </p>
        </div>
        <Summary {...model} />
        <Player {...playing} span={span} figure={figure} />
        <StepTable {...playing} note="≈ estimated as half of the round trip" />
      </>
    )
  },
})

function titleOf({ gid }: ElectionModel): string {
  return gid === 0 ? 'Election of the shardmasters' : `Election in group ${gid}`
}

function Summary({ span, replay: { steps, names, total } }: ElectionModel) {
  const voters = steps
    .filter(({ kind }) => kind === 'promise' || kind === 'quorum')
    .map(({ acceptor }) => names[acceptor ?? -1] ?? '')
  const endedAt = (span.startMicros + span.durationMicros) / 1000
  const promised = voters.length === 0 ? '' : `, with the promises of ${LIST.format(voters)}`
  return (
    <p class="trace-summary">
      <b>
        {isWon(span) ? `Won in ${durationFormat(total)(total)}, at ` : 'Lost at '}
        <Time ms={endedAt} text={`${time(endedAt)} UTC`} />.
      </b>{' '}
      {visible(
        isWon(span)
          ? `${span.node} became the leader${promised}.`
          : `${plainTimelineText(timelineText(span))}.`,
      )}
    </p>
  )
}

const LIST = new Intl.ListFormat('en-GB')
