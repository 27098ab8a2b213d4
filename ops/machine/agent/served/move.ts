// Starts a served machine at another address than its volume has recorded (`--moved-from`).
// fleet/agent-move.ts takes the decisions.

import type { PeerTokens } from '../../../../server/network/transport.ts'
import { Refusal } from '../../../../server/process/lifecycle.ts'
import type { Log } from '../../../../server/process/log.ts'
import { formerPlaces, startAt, withMove } from '../../../../server/shardmaster/fleet/agent-move.ts'
import { type Place, urlAt } from '../../../../server/shardmaster/fleet/ports.ts'
import { BASE_PORT } from '../../provision/flag-kinds.ts'
import { FILES, isManaged, readMachineFile } from '../folder.ts'
import { ListedMachines } from '../founding/listed-machines.ts'
import { VolumeFile } from '../founding/volume-file.ts'
import { StateFile } from '../state-file.ts'
import { type OwnAddress, placeText } from './own-address.ts'
import type { ServeOptions } from './serve-flags.ts'
import type { Volume } from './volume.ts'

type Options = Pick<ServeOptions, 'movedFrom'>

/** The machine's name, which changes only with its address. Refuses a move without the flag. */
export function nameIn({ folder }: Volume, own: OwnAddress, { movedFrom }: Options): string {
  const saved = isManaged(folder) ? readMachineFile(folder) : own
  const given = movedFrom && {
    host: movedFrom.host,
    basePort: movedFrom.basePort ?? saved.basePort,
  }
  const start = startAt({ saved, own, movedFrom: given ?? null })
  if (start !== 'refuse') return start === 'stay' ? saved.name : own.name
  const former = saved.basePort === BASE_PORT ? saved.host : placeText(saved)
  const cause = given
    ? `--moved-from names ${placeText(given)}`
    : `--host and --base-port give ${placeText(own)}`
  throw new Refusal(
    `${cause}, but ${folder} belongs to the machine at ${placeText(saved)}. If that machine has moved here, and will never run there again, pass --moved-from ${former}`,
  )
}

/**
 * Makes a move durable, before the volume gets its new address. Refuses while the original responds
 * at a former address, also at later starts, until the shardmasters have recorded the move. Call it
 * once TLS is loaded, and before listening: the former address may be another name for this one.
 */
export async function beginMove(
  volume: Volume,
  own: Place,
  { joinTokens, log }: { readonly joinTokens: PeerTokens; readonly log: Log },
): Promise<void> {
  if (!isManaged(volume.folder) || volume.read(FILES.state) === null) return
  const file = new StateFile(volume.folder)
  const state = withMove(file.state, { saved: readMachineFile(volume.folder), own })
  if (state.move === undefined) return
  if (state.assignment === null) {
    throw new Refusal(
      `--moved-from: the machine of ${volume.folder} has never been admitted, so it has no keys: start it with an empty folder`,
    )
  }
  const { id } = new VolumeFile(volume.at(FILES.data)).volume
  const former = new ListedMachines(
    formerPlaces(state).map(place => urlAt(place, 'agent')),
    joinTokens,
  )
  const replies = await former.ask().finally(() => former.close())
  const original = replies.find(
    ({ standing }) => typeof standing !== 'string' && standing.volume.id === id,
  )
  if (original !== undefined) {
    throw new Refusal(
      `--moved-from: this machine still runs at ${original.url}, and ${volume.folder} is a copy of its data: stop it there for good, and copy the data again`,
    )
  }
  file.state = state
  await file.saveState()
  log('info', 'moving', { from: state.move.from.map(placeText).join(), to: placeText(own) })
}
