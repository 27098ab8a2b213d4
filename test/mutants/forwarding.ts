// Planted bugs in the forwarding of requests: redirects, and the binary form of calls.

import type { Mutant } from './mutant.ts'

const REDIRECT = 'test/server/shardkv/redirect.test.ts'
const FRAMES = 'test/server/network/call-frame.test.ts'

export const FORWARDING_MUTANTS: readonly Mutant[] = [
  {
    name: 'direct-request-redirected',
    file: 'server/http/gateway/forwarder.ts',
    find: 'const redirect = pending.isDirect ? null : ',
    replace: 'const redirect = ',
    by: { file: 'test/server/http/gateway/gateway.test.ts', test: 'a redirect that leads nowhere' },
  },
  {
    name: 'redirect-to-an-older-release',
    file: 'server/shardkv/requests.ts',
    find: 'if (!context.rules.current.extendsWrites) return null',
    replace: '',
    by: { file: REDIRECT, test: 'an older release may not know' },
  },
  {
    name: 'stale-read-redirected',
    file: 'server/shardkv/requests.ts',
    find: 'return isStale ? null : ',
    replace: 'return ',
    by: { file: REDIRECT, test: 'serves stale reads itself' },
  },
  {
    name: 'binary-call-to-an-older-peer',
    file: 'server/network/channels.ts',
    find: ' && link.presence.versions.wire >= CALL_FRAMES_WIRE',
    replace: '',
    by: { file: FRAMES, test: 'gets JSON' },
  },
  {
    name: 'binary-call-drops-keep-ttl',
    file: 'server/shardkv/wire/call-form.ts',
    find: ' && write.keepTtl === undefined',
    replace: '',
    by: { file: FRAMES, test: 'decodes as its JSON' },
  },
  {
    name: 'binary-call-drops-the-label',
    file: 'server/shardkv/wire/call-form.ts',
    find: "session.label ?? ''",
    replace: "''",
    by: { file: FRAMES, test: 'decodes as its JSON' },
  },
  {
    name: 'binary-value-stays-in-the-read-buffer',
    file: 'server/shardkv/wire/call-form.ts',
    find: 'Buffer.from(reader.bytes())',
    replace: 'reader.bytes()',
    by: { file: FRAMES, test: 'none of the frame' },
  },
  {
    name: 'calls-leave-one-by-one',
    file: 'server/network/channels.ts',
    find: 'setImmediate(this.onTurnEnd)',
    replace: 'process.nextTick(this.onTurnEnd)',
    by: { file: FRAMES, test: 'leave together' },
  },
]
