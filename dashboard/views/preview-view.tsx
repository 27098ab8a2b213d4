// Shows the preview of a change: its moves, their size and cost, and the form that applies it.

import { changeText, confirmationOf, fieldsOf } from '../model/change-form.ts'
import type { Preview } from '../model/preview.ts'
import { pauseText } from '../model/recent-pauses.ts'
import { digestOf, effectsOf, SHOWN_FIELD } from '../model/shown-plan.ts'
import type { PageContext } from '../page.ts'
import { applying } from './change-editor.tsx'
import { ShardNumbers } from './config-views.tsx'
import { bytes, plural, whole } from './format.ts'
import { visible } from './html.ts'
import { Csrf, GroupTag, Notice, Panel, Table } from './layout.tsx'
import { Paged } from './paged.tsx'

type Props = {
  readonly preview: Preview
  readonly context: PageContext
  readonly notice?: string
  /** The configuration that the change undoes. */
  readonly undone?: number
}

const MOVES_SHOWN = 200
/** A preview with more groups lists only those that give or get a shard. */
const ALL_GROUPS_MAX = 8

export function PreviewView(props: Props) {
  const { preview, notice, undone } = props
  const { wish, obstacles, warnings, explanation } = preview
  const isEmpty = wish.op === 'moves' && wish.moves.length === 0
  return (
    <>
      <h1>{`${undone === undefined ? 'Plan' : `Undo configuration ${undone}`}: ${changeText(wish)}`}</h1>
      {notice === undefined ? null : <Notice level="warn">{notice}</Notice>}
      {obstacles.length === 0 ? null : (
        <Notice level="error">
          <p>This plan cannot be applied:</p>
          <ul>
            {obstacles.map(text => (
              <li>{visible(sentence(text))}</li>
            ))}
          </ul>
        </Notice>
      )}
      {warnings.length === 0 ? null : (
        <Notice level="warn">
          <ul>
            {warnings.map(text => (
              <li>{visible(sentence(text))}</li>
            ))}
          </ul>
        </Notice>
      )}
      {explanation.length === 0 ? null : (
        <Notice level="note">{explanation.map(sentence).join(' ')}</Notice>
      )}
      <div class="halves">
        <Panel title="Effect">
          <Effect preview={preview} />
        </Panel>
        <Panel title="Shards per group">
          <Balance preview={preview} />
        </Panel>
      </div>
      {obstacles.length > 0 || isEmpty ? null : <Apply {...props} />}
      <Moves {...props} />
    </>
  )
}

function Moves({ preview: { moves, wish }, context }: Props) {
  if (moves.length === 0) return null
  // The preview of an undo, or of a plan that was sent, has no query that would repeat it.
  const fields = fieldsOf(wish).map(([name, value]): [string, string] => [name, value])
  const query = context.query.has('op') ? context.query : new URLSearchParams(fields)
  const address = { path: '/reconfigure/plan', query }
  return (
    <Panel title="Moves">
      <Paged
        name="moves"
        rows={moves}
        size={MOVES_SHOWN}
        address={address}
        view={shown => <MoveTable moves={shown} />}
      />
    </Panel>
  )
}

function MoveTable({ moves }: Pick<Preview, 'moves'>) {
  return (
    <Table label="Moves" head={['Shard', 'From', 'To', ['Keys', 'num'], ['Size', 'num']]}>
      {moves.map(({ shard, from, to, keys, bytes: size }) => (
        <tr>
          <th scope="row">{shard}</th>
          <td>
            <GroupTag gid={from} />
          </td>
          <td>
            <GroupTag gid={to} />
          </td>
          <td class="num">{whole(keys)}</td>
          <td class="num">{bytes(size)}</td>
        </tr>
      ))}
    </Table>
  )
}

function Effect({ preview }: { readonly preview: Preview }) {
  const { wish, moves, movesMin, keys, bytes: size, unknownSizes, forecast, base } = preview
  const none =
    wish.op === 'address' || wish.op === 'cancel'
      ? 'no shard'
      : 'no shard: the requested layout is already in place, or no shard is assigned'
  const fewest =
    movesMin === null || moves.length === 0
      ? ''
      : `; fewer than ${movesMin} cannot balance the groups`
  const unknown = unknownSizes === 0 ? '' : `, and ${plural(unknownSizes, 'shard')} of unknown size`
  return (
    <dl class="facts">
      <dt>Moves</dt>
      <dd>{moves.length === 0 ? none : `${plural(moves.length, 'shard')}${fewest}`}</dd>
      <dt>Data</dt>
      <dd>
        {unknownSizes > 0 && unknownSizes === moves.length
          ? 'not known: no size was reported'
          : `${plural(keys, 'key')}, ${bytes(size)}${unknown}`}
      </dd>
      <dt>Cost</dt>
      <dd>
        {forecast === null || forecast === undefined
          ? 'not known: no size was reported, or nothing moves'
          : `about ${plural(forecast.seconds, 'second')}, with the cluster online; ${pauseText(preview.recentPauses, forecast.pauseMs)}`}
      </dd>
      <dt>Based on</dt>
      <dd>{`configuration ${base}; the plan is rejected if the configuration changes first`}</dd>
    </dl>
  )
}

function Balance({ preview }: { readonly preview: Preview }) {
  const { moves, weights } = preview
  const involved = new Set(moves.flatMap(({ from, to }) => [from, to]))
  const isBrief = preview.groups.length > ALL_GROUPS_MAX && involved.size > 0
  const groups = preview.groups.filter(({ gid }) => !isBrief || involved.has(gid))
  const weightTexts = new Map(
    weights?.map(({ gid, before, after }) => [gid, `${before} → ${after}`]),
  )
  const max = Math.max(1, ...groups.map(({ before, after }) => Math.max(before, after)))
  return (
    <Table
      label="Shards per group"
      head={[
        'Group',
        ['Before', 'num'],
        ['After', 'num'],
        weightTexts.size === 0 ? '' : 'Weight',
        'Shards that move',
      ]}
    >
      {groups.map(({ gid, before, after }) => {
        const outgoing = moves.filter(({ from }) => from === gid).map(({ shard }) => shard)
        const incoming = moves.filter(({ to }) => to === gid).map(({ shard }) => shard)
        return (
          <tr>
            <th scope="row">
              <GroupTag gid={gid} />
            </th>
            <td class="num">{whole(before)}</td>
            <td class="num">{whole(after)}</td>
            <td>
              {weightTexts.get(gid) ?? (
                <progress max={max} value={after} aria-label={`group ${gid} after`} />
              )}
            </td>
            <td class="wrap">
              {outgoing.length > 0 && ['out: ', <ShardNumbers shards={outgoing} />, ' ']}
              {incoming.length > 0 && ['in: ', <ShardNumbers shards={incoming} />]}
            </td>
          </tr>
        )
      })}
    </Table>
  )
}

function Apply({ preview, context: { session, isInPlace, draft }, undone }: Props) {
  const { wish, moves, base, danger } = preview
  if (session.grant.role !== 'admin') {
    return <Notice level="note">Applying this plan requires an admin token.</Notice>
  }
  const isFinal = danger !== null
  const effect =
    moves.length === 0
      ? changeText(wish)
      : `${changeText(wish)}: ${plural(moves.length, 'shard moves', 'shards move')}`
  return (
    <Panel title="Apply" class={isFinal ? 'danger' : ''}>
      <form class="stack" {...applying('/reconfigure/apply', isInPlace)}>
        <Csrf session={session} />
        {fieldsOf(wish).map(([name, value]) => (
          <input type="hidden" name={name} value={value} />
        ))}
        <input type="hidden" name="base" value={base} />
        <input type="hidden" name={SHOWN_FIELD} value={digestOf(effectsOf(preview))} />
        <label>
          Reason, recorded in the configuration
          <input
            name="reason"
            maxlength={200}
            autocomplete="off"
            value={
              undone === undefined
                ? (draft?.get('reason') ?? '')
                : `undo of configuration ${undone}`
            }
          />
        </label>
        {isFinal ? (
          <label>
            {`${sentence(danger)} Type “${confirmationOf(wish)}” to confirm`}
            <input
              name="confirm"
              required
              autocomplete="off"
              pattern={`\\s*${confirmationOf(wish)}\\s*`}
            />
          </label>
        ) : null}
        <div class="buttons">
          <button class={isFinal ? 'danger' : 'primary'} type="submit">
            {effect.charAt(0).toUpperCase() + effect.slice(1)}
          </button>
          <a class="back" href="/reconfigure">
            Back
          </a>
        </div>
      </form>
    </Panel>
  )
}

function sentence(text: string): string {
  const capital = text.charAt(0).toUpperCase() + text.slice(1)
  return /[.!?]$/.test(capital) ? capital : `${capital}.`
}
