// Gives the balancer work in a run with machines. The simulation stores little and has no files, so
// the groups report made-up sizes, and each process starts with a store that is mostly free pages.

import type { Message } from '../../../server/base/contract.ts'
import { idsIn } from '../../../server/runtime/discovery/addresses.ts'
import { DiskReporter } from '../../../server/runtime/disk/disk-reporter.ts'
import { DISK_REPORT_EVERY_MS } from '../../../server/shardmaster/balancer/messages.ts'
import type { Process } from './process.ts'

const GIB = 2 ** 30

export function withLargeShards(message: Message): Message {
  if (message.type !== 'configPoll') return message
  return { ...message, sizes: message.sizes.map(size => ({ ...size, bytes: GIB })) }
}

export function startDiskReporter(process: Process): DiskReporter {
  const { node, machine, address } = process.replica
  const { world } = machine.site
  let defrags = 0
  const reporter = new DiskReporter({
    status: () => node.status()!,
    isDraining: () => false,
    usage: () => ({
      volume: machine.name,
      freeBytes: machine.isFull ? 0 : 50 * GIB,
      reserveBytes: GIB / 4,
      usedBytes: GIB,
      reclaimableBytes: defrags === 0 ? GIB : 0,
      isDefragmenting: false,
      defrags,
    }),
    defragment: () => {
      defrags += 1
      world.count('outcome: a store is defragmented')
    },
    shardmasters: () => idsIn(process.addresses.of(0)),
    send: (peers, message) => {
      for (const to of peers)
        process.transmit({ ...address, incarnation: node.incarnation }, to, message)
    },
    nowMs: () => world.now / 1000,
  })
  const keepReporting = (): void => {
    if (!process.isAlive) return
    reporter.report()
    world.after(DISK_REPORT_EVERY_MS * 1000, keepReporting)
  }
  world.after(DISK_REPORT_EVERY_MS * 1000, keepReporting)
  return reporter
}
