// Planted bugs in what replicas of different releases say to each other.

import type { Mutant } from './mutant.ts'

const WIRE = 'test/server/network/wire.test.ts'

export const WIRE_MUTANTS: readonly Mutant[] = [
  {
    name: 'later-field-refused',
    file: 'server/base/schema.ts',
    find: "if (from.isStrict) throw new DecodeError('unknown field')",
    replace: "throw new DecodeError('unknown field')",
    by: { file: WIRE, test: 'is skipped and counted' },
  },
  {
    name: 'later-field-passed-on',
    file: 'server/base/schema.ts',
    find: 'if (!Object.hasOwn(known, name)) delete json[name]',
    replace: 'void name',
    by: { file: WIRE, test: 'is skipped and counted' },
  },
  {
    name: 'later-message-closes-the-connection',
    file: 'server/network/frame.ts',
    find: 'if (onSkipped === null || !(error instanceof UnknownError)) throw error',
    replace: 'throw error',
    by: { file: WIRE, test: 'is skipped and counted' },
  },
  {
    name: 'longer-compact-frame-refused',
    file: 'server/network/frame.ts',
    find: 'if (onSkipped === null) reader.end()\n  else if (reader.remaining > 0) onSkipped(type)',
    replace: 'reader.end()',
    by: { file: WIRE, test: 'is skipped and counted' },
  },
  {
    name: 'names-of-a-peer-without-end',
    file: 'server/network/counters.ts',
    find: 'skipped.size < SKIPPED_TYPES_MAX && ',
    replace: '',
    by: { file: WIRE, test: 'few are kept' },
  },
  {
    name: 'later-request-left-without-answer',
    file: 'server/network/channels.ts',
    find: 'if (frame.request === null) this.reply(link, frame.id, null)',
    replace: 'if (frame.request === null) return',
    by: { file: WIRE, test: 'answered at once' },
  },
  {
    name: 'later-request-sent-to-the-first-release',
    file: 'server/network/channels.ts',
    find: 'since4.includes(String(request.type))',
    replace: 'since4.length < 0',
    by: { file: WIRE, test: 'has no effect, and costs no connection' },
  },
  {
    name: 'rules-of-the-former-build-kept',
    file: 'server/network/reachability.ts',
    find: 'this.met.set(key, rules)',
    replace: 'if (known === undefined) this.met.set(key, rules)',
    by: { file: WIRE, test: 'build supports is known' },
  },
  {
    name: 'rules-in-answers-to-posts-ignored',
    file: 'server/network/post/posts.ts',
    find: 'if (versions !== null) reachability.onMet(address, versions)',
    replace: '',
    by: { file: WIRE, test: 'POST exchanges the supported' },
  },
  {
    name: 'upgraded-peer-stays-too-old',
    file: 'server/network/transport.ts',
    find: 'byChannel.push(this.recheck(address))',
    replace: 'this.recheck(address)',
    by: { file: WIRE, test: 'upgraded since it was last seen' },
  },
  {
    name: 'message-outgrows-the-first-release',
    file: 'server/base/limits.ts',
    find: 'CONFIGS_PER_POLL = 16',
    replace: 'CONFIGS_PER_POLL = 17',
    by: { file: WIRE, test: 'no message outgrows' },
  },
]
