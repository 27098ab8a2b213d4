// Planted bugs between the core and the disk: batching, the host's order of effects, the store.

import type { Mutant } from './mutant.ts'

const HOST = 'test/server/node/host.test.ts'
const DAMAGE = 'test/server/storage/log/damage.test.ts'
const RETRIES = 'test/server/shardkv/sessions/retries.test.ts'

export const SHELL_MUTANTS: readonly Mutant[] = [
  {
    name: 'oldest-post-answered',
    file: 'server/network/post/receiver.ts',
    find: 'newest = exchange',
    replace: 'newest ??= exchange',
    by: { file: 'test/server/network/post/exchange.test.ts', test: 'newest POST' },
  },
  {
    name: 'copy-let-in',
    file: 'server/network/starts.ts',
    find: 'if (heardAt - known.heardAt < PEER_DUPLICATE_MS) return null',
    replace: '',
    by: {
      file: 'test/server/network/duplicate-processes.test.ts',
      test: 'starts later is rejected',
    },
  },
  {
    name: 'former-process-listened-to',
    file: 'server/network/starts.ts',
    find: 'if (known !== undefined) known.isReplaced = true',
    replace: '',
    by: {
      file: 'test/server/network/duplicate-processes.test.ts',
      test: 'heard last keeps its replica',
    },
  },
  {
    name: 'restart-taken-for-a-copy',
    file: 'server/network/starts.ts',
    find: 'if (link !== null) presence.links.delete(link)',
    replace: '',
    by: { file: 'test/server/network/duplicate-processes.test.ts', test: 'a restart is no' },
  },
  {
    name: 'misplaced-first-record-taken',
    file: 'server/storage/log/recovery.ts',
    find: 'if (hidden === undefined) return',
    replace: 'return',
    by: { file: DAMAGE, test: 'does not pass for its first' },
  },
  {
    name: 'applying-put-off-for-ever',
    file: 'server/paxos/peer.ts',
    find: ' || behind > APPLY_BEHIND_SLOTS',
    replace: '',
    by: { file: 'test/server/replica/replica.test.ts', test: 'unless it is too far behind' },
  },
  {
    name: 'awaited-record-written-last',
    file: 'server/node/host.ts',
    find: 'if (output.isAwaited) this.writeLog(true)',
    replace: '',
    by: { file: 'test/server/node/host-order.test.ts', test: 'first when others wait for it' },
  },
  {
    name: 'waiter-id-used-twice',
    file: 'server/node/waiters.ts',
    find: ' || this.ids[index] !== id',
    replace: '',
    by: { file: 'test/server/node/waiters.test.ts', test: 'waiter is returned once' },
  },
  {
    name: 'batch-loses-a-command',
    file: 'server/replica/command-queue.ts',
    find: 'return this.commands.splice(0, count)',
    replace: 'return this.commands.splice(0, count + 1).slice(0, count)',
    by: { file: RETRIES, test: 'each request of a batch' },
  },
  {
    name: 'replies-of-a-batch-mixed-up',
    file: 'server/replica/replica.ts',
    find: 'index += 1',
    replace: 'index += 2',
    by: { file: RETRIES, test: 'each request of a batch' },
  },
  {
    name: 'lost-proposal-called-definite',
    file: 'server/replica/replica.ts',
    find: "reply: { type: 'unknown' }",
    replace: "reply: { type: 'notLeader', leader: null }",
    by: { file: 'test/server/paxos/election.test.ts', test: 'without a quorum of answers' },
  },
  {
    name: 'lost-read-never-answered',
    file: 'server/replica/replica.ts',
    find: 'for (const { id } of this.reads.confirming) this.replies.push({ id, reply })',
    replace: '',
    by: { file: RETRIES, test: 'a leader is deposed' },
  },
  {
    name: 'sent-before-appended',
    file: 'server/node/host.ts',
    find: 'this.append(output.records)\n    for (const { to, message } of output.sends) transport.send(to, message)',
    replace:
      'for (const { to, message } of output.sends) transport.send(to, message)\n    this.append(output.records)',
    by: { file: 'test/server/node/host-order.test.ts', test: 'in the documented order' },
  },
  {
    name: 'announced-too-much',
    file: 'server/node/host.ts',
    find: 'this.durable = Math.max(this.durable, upTo)',
    replace: 'this.durable = this.counters.records',
    by: { file: HOST, test: 'inputs of one turn' },
  },
  {
    name: 'flushed-slot-read-afterwards',
    file: 'server/node/host.ts',
    find: "this.feed({ type: 'flushed', slot })",
    replace: "this.feed({ type: 'flushed', slot: this.options.appliedSlot() })",
    by: { file: HOST, test: 'with the slot read before' },
  },
  {
    name: 'broken-core-goes-on',
    file: 'server/node/host.ts',
    find: "this.lifecycle = 'failed'\n    this.halt()",
    replace: '',
    by: { file: HOST, test: 'a log that fails while it is flushed' },
  },
  {
    name: 'own-disk-told-to-nobody',
    file: 'server/paxos/peer.ts',
    find: 'if (withheldReplies.length > 0 || isWritingPromise(state)) return true',
    replace: '',
    by: {
      file: 'test/server/paxos/local-disk.test.ts',
      test: 'a follower waits for',
    },
  },
  {
    name: 'own-vote-never-decisive',
    file: 'server/paxos/proposer.ts',
    find: 'if (votes + 1 >= quorum) return true',
    replace: '',
    by: {
      file: 'test/server/paxos/local-disk.test.ts',
      test: 'as soon as its own vote would decide',
    },
  },
  {
    name: 'other-frames-taken',
    file: 'server/network/transport.ts',
    find: 'if (!speaksFrames(headers)) return refuse(OTHER_FRAMES)',
    replace: '',
    by: {
      file: 'test/server/network/transport.test.ts',
      test: 'is rejected, and its frames',
    },
  },
  {
    name: 'compact-frame-with-a-tail',
    file: 'server/network/frame.ts',
    find: 'if (onSkipped === null) reader.end()',
    replace: 'if (onSkipped === null) reader.rest()',
    by: { file: 'test/server/network/frame.test.ts', test: 'anything but its fields is refused' },
  },
  {
    name: 'held-back-into-the-next-state',
    file: 'server/storage/durable-store.ts',
    find: 'this.deferred.onReplaced()',
    replace: '',
    by: { file: 'test/server/storage/store.test.ts', test: 'not reach the next one' },
  },
  {
    name: 'half-a-slot-made-durable',
    file: 'server/replica/replica.ts',
    find: "assert(!this.isApplying, 'a state is kept only with all of its last slot')",
    replace: '',
    by: { file: 'test/server/replica/replica.test.ts', test: 'a slot that fails' },
  },
  {
    name: 'snapshot-sees-later-changes',
    file: 'server/storage/memory.ts',
    find: 'return { state: this.clone(), release',
    replace: 'return { state: this, release',
    by: { file: 'test/server/storage/store.test.ts', test: 'does not see later transactions' },
  },
  {
    name: 'emptied-folder-keeps-its-name',
    file: 'server/node/identity.ts',
    find: "randomBytes(8).toString('hex')",
    replace: 'randomBytes(8).fill(1).toString("hex")',
    by: { file: 'test/server/node/identity.test.ts', test: 'another incarnation' },
  },
  {
    name: 'reads-without-a-bound',
    file: 'server/replica/replica.ts',
    find: "if (this.reads.waiting.length >= settings.reads) return 'overloaded'",
    replace: '',
    by: { file: RETRIES, test: 'queue is bounded, refuses' },
  },
  {
    name: 'reply-from-whom-was-not-asked',
    file: 'server/network/identity.ts',
    find: 'if (target === null || addressKey(target) === addressKey(sender.from)) return sender',
    replace: 'if (target === null || addressKey(target) !== 0) return sender',
    by: { file: 'test/server/network/transport.test.ts', test: 'a listener that is no replica' },
  },
  {
    name: 'own-records-as-if-awaited',
    file: 'server/node/host.ts',
    find: 'this.writeLog(false)',
    replace: 'this.writeLog(true)',
    by: { file: 'test/server/node/host-order.test.ts', test: 'last when nobody does' },
  },
  {
    name: 'slow-disk-written-in-place',
    file: 'server/storage/log/log-writer.ts',
    find: ' && isLarge && this.pace.isBlocking',
    replace: ' && isLarge',
    by: {
      file: 'test/server/storage/log/log-writer.test.ts',
      test: 'in the background, the next write starts',
    },
  },
]
