// The overview's picture of the cluster. Each machine is a column. Each group is a line through its
// replicas that ends in its shards. In a large cluster, both are tiles instead.
// assets/picture.js adds the motion, dragging and the arrow keys.

import { memberText } from '../model/groups.ts'
import type { MachineSummary } from '../model/machine-summary.ts'
import type { Picture, PlacedReplica, Row } from '../model/picture.ts'
import type { Measure } from '../model/shard-cells.ts'
import { ChangeForm, Changes } from './change-editor.tsx'
import { bytes, plural, short } from './format.ts'
import { type Html, markup, visible } from './html.ts'
import { colourOf } from './layout.tsx'
import { healthyText, MachineCards } from './machine-cards.tsx'
import { machineHref } from './machine-table.tsx'
import { outageList } from './shard-map.ts'
import { ShardStrip } from './shard-strip.tsx'
import { shortener } from './short-names.ts'

type Props = {
  readonly picture: Picture
  /** Whether the viewer may open traces. */
  readonly canRead: boolean
}

/** The frame around the live parts `machines`, `map` and `config`. */
export function PicturePanel(props: {
  readonly picture: Picture
  readonly canMove: boolean
  readonly part: (name: string) => Html
}) {
  const { picture, canMove, part } = props
  const choice = (by: Measure, text: string) => (
    <a href={pictureHref(by, picture.opened)} aria-current={by === picture.by ? 'true' : undefined}>
      {text}
    </a>
  )
  return (
    <section id="picture" class="panel picture">
      <div class="picture-head">
        <h2>Cluster</h2>
        {part('config')}
        <nav class="ranges" aria-label="Size shards by">
          <span class="dim">Size shards by</span>
          {choice('bytes', 'data')}
          {choice('load', 'load')}
        </nav>
        {canMove && (
          <a class="button" href="/reconfigure">
            Reconfigure
          </a>
        )}
      </div>
      {part('machines')}
      {part('map')}
      <Legend by={picture.by} canMove={canMove} />
      {canMove && <MoveDialog />}
    </section>
  )
}

function pictureHref(by: Measure, opened: number | null): string {
  const query = new URLSearchParams()
  if (by === 'load') query.set('by', by)
  if (opened !== null) query.set('group', String(opened))
  return query.size === 0 ? '/' : `/?${query}`
}

function Legend({ by, canMove }: { readonly by: Measure; readonly canMove: boolean }) {
  return (
    <p class="picture-legend">
      <span>
        <i class="pip leader" /> leader
      </span>
      <span>
        <i class="pip up" /> follower
      </span>
      <span>
        <i class="pip down" /> down
      </span>
      <span>
        <i class="sample" />
        {by === 'load'
          ? 'shard: wider is busier, fuller is larger'
          : 'shard: wider is larger, fuller is busier'}
      </span>
      {canMove && (
        <span id="picture-help" role="status">
          Drag a shard to another group, or press Space on it.
        </span>
      )}
    </p>
  )
}

/** The script fills in the form when a shard is dropped. */
function MoveDialog() {
  return (
    <dialog id="move-dialog" aria-label="Move a shard">
      <button class="quiet" type="button">
        Close
      </button>
      <Changes>
        <ChangeForm>
          <input type="hidden" name="op" />
          <input type="hidden" name="shard" />
          <input type="hidden" name="gid" />
        </ChangeForm>
      </Changes>
    </dialog>
  )
}

export function PictureMachines({ picture }: Pick<Props, 'picture'>) {
  const { machines, hasLanes, machineLoads } = picture
  const shorten = shortener(machines.map(({ name }) => name))
  const heading = (
    <div class="row-name">
      <b>Machines</b> <a href="/machines">{healthyText(machines)}</a>
    </div>
  )
  if (!hasLanes)
    return (
      <div class="machine-tiles">
        {heading}
        <MachineCards machines={machines} />
      </div>
    )
  return (
    <div class="lane-row lane-heads">
      {heading}
      <div class="machine-lanes">
        {machines.map(machine => (
          <LaneHead
            machine={machine}
            label={shorten(machine.name)}
            load={machineLoads.get(machine.name)}
          />
        ))}
      </div>
      <ShardsHeading picture={picture} />
    </div>
  )
}

function LaneHead(props: {
  readonly machine: MachineSummary
  readonly label: string
  readonly load: number | undefined
}) {
  const { name, zone, level, state } = props.machine
  return (
    <div class={`machine-lane is-${level}`}>
      <a href={machineHref(name)} title={visible(name)}>
        {visible(props.label)}
      </a>
      {zone ? <small class="zone">{visible(zone)}</small> : null}
      <span>{visible(state)}</span>
      {props.load !== undefined && (
        <small title="operations of the groups that it leads">{`${short(props.load)} ops/s`}</small>
      )}
    </div>
  )
}

function ShardsHeading({ picture: { cells, rows, by } }: Pick<Props, 'picture'>) {
  if (cells.length === 0) return null
  const moving = cells.filter(({ phase }) => phase !== 'steady').length
  const remarks = [
    moving > 0 && `${moving} in transit`,
    rows.some(row => row.folded > 0) &&
      `the ${by === 'load' ? 'busiest' : 'largest'} of each group`,
    by === 'load' && cells.every(({ load }) => !load) && 'no load is measured, so all are equal',
  ]
  return (
    <div class="shards-name">
      <b>{plural(cells.length, 'shard')}</b>{' '}
      <span class="dim">{remarks.filter(Boolean).join(' · ')}</span>
    </div>
  )
}

export function PictureGroups({ picture, canRead }: Props) {
  const { rows, hasLanes, foldedGroups, cells } = picture
  return (
    <>
      {!hasLanes && <ShardsHeading picture={picture} />}
      <ol class={hasLanes ? 'group-lines' : 'group-tiles'} aria-label="Groups">
        {rows.map(row => (
          <GroupRow row={row} picture={picture} canRead={canRead} />
        ))}
      </ol>
      {foldedGroups > 0 && (
        <p>
          <a href="/nodes">{plural(foldedGroups, 'more group')}</a>
        </p>
      )}
      {markup(outageList(cells))}
    </>
  )
}

function GroupRow({ row, picture, canRead }: Props & { readonly row: Row }) {
  const { gid, isMember, name } = row.group
  const isOpened = gid === picture.opened
  const classes = [picture.hasLanes && 'lane-row', `hue${colourOf(gid)}`, trafficClass(row.load)]
  return (
    <li
      id={`group-${gid}`}
      class={[...classes, isOpened && 'opened', !isMember && 'outside'].filter(Boolean).join(' ')}
      data-gid={gid > 0 && isMember ? gid : undefined}
    >
      <div class="row-name">
        <a href={`/groups/${gid}`}>{name}</a>{' '}
        <Figures row={row} unit={picture.isLoadByOwner ? 'ops/s' : 'req/s'} />
      </div>
      <Replicas row={row} picture={picture} canRead={canRead} />
      {row.blocks.length === 0 ? (
        <p class="no-shards">{whyEmpty(row)}</p>
      ) : (
        <ShardStrip
          row={row}
          picture={picture}
          canRead={canRead}
          foldHref={`${pictureHref(picture.by, isOpened ? null : gid)}#group-${gid}`}
        />
      )}
    </li>
  )
}

/** The line of a group thickens with each factor of 30 in its traffic. */
function trafficClass(load: number | null): string {
  return `traffic${[0.5, 30, 1_000].filter(step => (load ?? 0) >= step).length}`
}

function Figures({ row, unit }: { readonly row: Row; readonly unit: string }) {
  const { group, load, bytes: size } = row
  if (group.leader === null) return <small class="bad">no leader</small>
  if (group.gid === 0 || !group.isMember) return null
  const figures = [load !== null && `${short(load)} ${unit}`, size !== null && bytes(size)]
  return <small>{figures.filter(Boolean).join(' · ')}</small>
}

function whyEmpty({ group }: Row): string {
  if (group.gid === 0) return 'They assign shards to groups.'
  if (group.isMember) return 'No shards.'
  return group.isPlaced && !group.hasLeft
    ? 'A spare: it gets shards when it joins.'
    : `No shards: ${memberText(group)}.`
}

function Replicas({ row, picture, canRead }: Props & { readonly row: Row }) {
  const { replicas, group } = row
  const href = `/groups/${group.gid}${canRead && group.answering > 0 ? '/instances/latest' : ''}`
  // All replicas lead to the same page, so the keyboard stops at one.
  const stop = replicas.find(({ state }) => state === 'leader') ?? replicas[0]
  const isAlone = picture.machines.length === 1
  const shorten = shortener(picture.machines.map(({ name }) => name))
  const link = (replica: PlacedReplica) => (
    <a
      class="replica"
      href={href}
      title={visible(`${replica.name}: ${replica.state === 'up' ? 'follower' : replica.state}`)}
      tabindex={replica === stop ? undefined : -1}
    >
      <i class={`pip ${replica.state}`} />
      {(isAlone || !picture.hasLanes) && (
        <span>{visible(isAlone ? replica.name : shorten(replica.machine))}</span>
      )}
    </a>
  )
  if (!picture.hasLanes) return <div class="tile-replicas">{replicas.map(link)}</div>
  return (
    <div class="machine-lanes">
      {picture.machines.map(({ name, level }) => (
        <div class={`machine-lane is-${level}`}>
          {replicas.filter(({ machine }) => machine === name).map(link)}
        </div>
      ))}
    </div>
  )
}
