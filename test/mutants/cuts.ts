// Planted bugs in how a connection is suspected, replaced and dialled.

import type { Mutant } from './mutant.ts'

const CUTS = 'test/server/network/cuts.test.ts'

export const CUT_MUTANTS: readonly Mutant[] = [
  {
    name: 'cut-connection-kept',
    file: 'server/network/channel.ts',
    find: '    this.unansweredSince ??= now\n    if (now - this.unansweredSince >= PEER_SILENT_MS) this.beginSuspicion(now)',
    replace: '    this.unansweredSince ??= now',
    by: { file: CUTS, test: 'carries nothing any more' },
  },
  {
    name: 'cut-connection-not-noticed-when-heard',
    file: 'server/network/channel.ts',
    find: '    if (now - this.unansweredSince >= PEER_SILENT_MS) this.beginSuspicion(now)\n    this.resetUnanswered()',
    replace: '    this.resetUnanswered()',
    by: { file: CUTS, test: 'connection checks its own' },
  },
  {
    name: 'doubted-connection-written-to',
    file: 'server/network/channel.ts',
    find: ' || this.queue.length === 0 || this.isSuspect) return',
    replace: ' || this.queue.length === 0) return',
    by: { file: CUTS, test: 'a message sent while' },
  },
  {
    name: 'patient-after-a-cut',
    file: 'server/network/channel.ts',
    find: 'const { roundTripMicrosMin: shortest } = link',
    replace: 'const shortest = link.roundTripMicros ?? 0',
    by: { file: CUTS, test: 'a round trip that spanned' },
  },
  {
    name: 'doubted-way-only',
    file: 'server/network/channels.ts',
    find: 'if (own === undefined || own.heardAt < suspectSince) return channel',
    replace: 'if (own === undefined || suspectSince > 0) return channel',
    by: { file: CUTS, test: 'the outgoing connection is suspect' },
  },
  {
    name: 'unheard-way-used',
    file: 'server/network/channels.ts',
    find: 'if (own === undefined || own.heardAt < suspectSince) return channel',
    replace: 'if (own === undefined) return channel',
    by: { file: CUTS, test: 'connection that is silent' },
  },
  {
    name: 'half-open-way-kept',
    file: 'server/network/channel.ts',
    find: 'if (from === this.link) this.resetUnanswered()',
    replace: 'this.resetUnanswered()\n        this.endSuspicion()',
    by: { file: CUTS, test: 'only responses to earlier' },
  },
  {
    name: 'slow-way-dialled-anew',
    file: 'server/network/channel.ts',
    find: 'Math.max(PEER_SUSPECT_MS, (2 * (shortest ?? 0)) / 1_000)',
    replace: 'PEER_SUSPECT_MS + 0 * (shortest ?? 0)',
    by: { file: CUTS, test: 'a high-latency connection is given' },
  },
  {
    name: 'connected-dial-waited-for',
    file: 'server/network/dial.ts',
    find: '    attempts.add(request)\n',
    replace:
      "    attempts.add(request)\n    request.on('socket', s => s.once('connect', () => clearInterval(this.retryTimer)))\n",
    by: { file: CUTS, test: 'a dial that was connected' },
  },
  {
    name: 'dials-swamp-busy-peer',
    file: 'server/network/dial.ts',
    find: 'else if (unansweredDials > 0)',
    replace: 'else if (false)',
    by: { file: CUTS, test: 'accept queue of a busy peer' },
  },
  {
    name: 'dial-waits-for-tcp',
    file: 'server/network/dial.ts',
    find: 'setInterval(() => this.attempt(), PEER_CONNECT_AGAIN_MS)',
    replace: 'setInterval(() => {}, PEER_CONNECT_AGAIN_MS)',
    by: { file: CUTS, test: 'first packet was lost' },
  },
]
