// One group's shards in the picture of the cluster. A shard's width is one measure, and its fill the
// other. The policy for styles forbids inline widths, so both are classes.

import type { Block, Picture, Row } from '../model/picture.ts'
import { type Cell, levelOf } from '../model/shard-cells.ts'
import { bytes, short, whole } from './format.ts'

type Props = { readonly row: Row; readonly picture: Picture; readonly canRead: boolean }

/** The steps of a width. styles/picture.css has a class for each. */
const WIDTHS = 16

export function ShardStrip({
  row,
  picture,
  canRead,
  foldHref,
}: Props & { readonly foldHref: string }) {
  const { blocks, folded, group } = row
  const widest = Math.max(...blocks.map(({ weight }) => weight))
  const longest = Math.max(...picture.rows.map(({ weight }) => weight))
  const isOpened = group.gid === picture.opened
  return (
    <div class="strip">
      {blocks.map((block, index) => (
        <a
          id={`${block.isArriving ? 'arriving' : 'shard'}-${block.cell.shard}`}
          class={classOf(block, widest, picture)}
          href={canRead ? `/handoffs/latest/${block.cell.shard}` : `/groups/${group.gid}`}
          title={titleOf(block.cell)}
          tabindex={index === 0 ? undefined : -1}
          data-source={block.isArriving && block.copy !== null ? block.cell.from : undefined}
        >
          <b>{block.cell.shard}</b>
        </a>
      ))}
      {folded > 0 && (
        <a class="fold" href={isOpened ? `/groups/${group.gid}` : foldHref}>
          {`+${whole(folded)}`}
        </a>
      )}
      {isOpened ? (
        <a class="fold" href={foldHref}>
          fewer
        </a>
      ) : (
        // Takes up the room by which this group is smaller than the largest.
        <svg width={`${Math.round(100 * (1 - row.weight / longest))}%`} aria-hidden="true" />
      )}
    </div>
  )
}

function classOf(block: Block, widest: number, { by, peaks }: Picture): string {
  const { isArriving, copy, cell, weight } = block
  const { phase, outage } = cell
  const other = by === 'load' ? 'bytes' : 'load'
  const fill = isArriving
    ? levelOf(copy?.sentBytes ?? 0, copy?.bytes ?? 0)
    : levelOf(cell[other], peaks[other])
  const motion = isArriving ? ' arriving' : phase === 'steady' ? '' : ' leaving'
  const width = Math.max(1, Math.round((WIDTHS * weight) / widest))
  return `shard w${width} f${fill}${motion}${outage === null ? '' : ' unavailable'}`
}

function titleOf({ shard, gid, from, bytes: size, load, outage }: Cell): string {
  const facts = [
    size !== null && `about ${bytes(size)}`,
    load !== null && `${short(load)} ops/s`,
    from !== null && from !== gid && gid !== 0 && `moving from group ${from} to group ${gid}`,
    outage !== null && `unavailable: ${outage}`,
  ]
  return [`shard ${shard}`, ...facts.filter(Boolean)].join(', ')
}
