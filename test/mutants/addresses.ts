// Planted bugs of replicas that move.

import type { Mutant } from './mutant.ts'

const CHANGE = 'server/shardmaster/change.ts'
const CLIENT = 'server/client/shardmaster-client.ts'
const moved = (test: string) => ({ file: 'test/server/shardmaster/addresses.test.ts', test })
const asked = (test: string) => ({ file: 'test/server/client/shardmaster-client.test.ts', test })
const known = (test: string) => ({ file: 'test/server/runtime/addresses.test.ts', test })
const ruled = (test: string) => ({ file: 'test/server/replica/group-rules.test.ts', test })

export const ADDRESS_MUTANTS: readonly Mutant[] = [
  {
    name: 'client-falls-back-on-a-shardmaster',
    file: 'server/client/fallback.ts',
    find: ' && answer.status === 400',
    replace: '',
    by: { file: 'test/server/client/fallback.test.ts', test: 'an endpoint that serves no keys' },
  },
  {
    name: 'address-known-to-its-group-alone',
    file: CHANGE,
    find: 'const groups = gid === 0 ? latest.groups : { ...latest.groups, [name]: shown }',
    replace: 'const groups = latest.groups',
    by: moved('a replica changes its address'),
  },
  {
    name: 'shardmasters-counted-by-auto-join',
    file: 'server/runtime/discovery/auto-join.ts',
    find: 'idsIn(join.addresses.of(0))',
    replace: '[...idsIn(join.addresses.of(0)).keys()]',
    by: { file: 'test/server/runtime/auto-join.test.ts', test: 'the replica ids that exist' },
  },
  {
    name: 'shardmasters-renumbered-by-join',
    file: 'server/runtime/discovery/join.ts',
    find: "withIds(found['0'] ?? [])",
    replace: "withIds(found['0'].filter(Boolean))",
    by: { file: 'test/server/runtime/discovery.test.ts', test: 'under its own id' },
  },
  {
    name: 'shardmasters-of-the-flags-trusted',
    file: 'server/runtime/discovery/address-poller.ts',
    find: ' || !addresses.hasConfig',
    replace: '',
    by: { file: 'test/server/runtime/discovery.test.ts', test: 'nothing but its flags' },
  },
  {
    name: 'leaver-missed-by-recover',
    file: 'ops/recovery/recovery-preview.ts',
    find: 'if (reachable * 2 <=',
    replace: 'if (peers.length * 2 <=',
    by: { file: 'test/ops/shardctl/members.test.ts', test: 'not taken for lost' },
  },
  {
    name: 'leaver-missed-by-the-dashboard',
    file: 'dashboard/model/groups.ts',
    find: 'concat(leavers)',
    replace: 'concat()',
    by: { file: 'test/dashboard/health.test.ts', test: 'until its vote ends' },
  },
  {
    name: 'address-outlives-its-group',
    file: CHANGE,
    find: '[name]: urls }, addresses }',
    replace: '[name]: urls } }',
    by: moved('a group that comes back has the ids'),
  },
  {
    name: 'address-of-shardmasters-ignored',
    file: 'server/client/shardmaster-discovery.ts',
    find: "this.setAddresses(config.addresses?.['0'] ?? [])",
    replace: "this.setAddresses(config.addresses?.['1'] ?? [])",
    by: asked('shardmasters that have moved'),
  },
  {
    name: 'address-asked-of-one-node-alone',
    file: CLIENT,
    find: 'nodes.slice(0, FIND_NODES_MAX)',
    replace: 'nodes.slice(0, 1)',
    by: asked('have moved unseen'),
  },
  {
    name: 'address-waits-for-its-group',
    file: 'server/runtime/discovery/addresses.ts',
    find: 'reported !== null && reported.config > config',
    replace: 'reported !== null && config < 0',
    by: known('this group has adopted'),
  },
  {
    name: 'request-passed-to-old-addresses',
    file: 'server/http/gateway/round.ts',
    find: 'moved ?? next.servers',
    replace: 'next.servers',
    by: { file: 'test/server/http/gateway/gateway.test.ts', test: 'where it has moved to since' },
  },
  {
    name: 'shardmasters-looked-for-late',
    file: 'server/client/router.ts',
    find: 'setTimeout(find, FIND_AFTER_MS)',
    replace: 'setTimeout(find, 60_000)',
    by: {
      file: 'test/server/client/replaced-shardmasters.test.ts',
      test: 'nodes are asked for',
    },
  },
  {
    name: 'address-of-another-cluster',
    file: 'server/runtime/discovery/fetch-members.ts',
    find: 'if (other !== cluster)',
    replace: 'if (other === undefined)',
    by: known('another cluster do not'),
  },
  {
    name: 'lost-disk-holds-up-newer-rules',
    file: 'server/replica/group-rules.ts',
    find: 'if (!isMember(peer, from) && !isReplacementIncarnation(peer, from)) return',
    replace: 'if (!isMember(peer, from)) return',
    by: ruled('a member that lost its disk'),
  },
  {
    name: 'lost-disk-speaks-for-a-living-member',
    file: 'server/paxos/promotion.ts',
    find: 'return isLearner && now - silentSince >= settings.replaceAfter',
    replace: 'return isLearner && now >= silentSince',
    by: ruled('a member that lost its disk'),
  },
  {
    name: 'always-the-same-shardmaster-asked',
    file: 'server/runtime/discovery/address-poller.ts',
    find: 'this.turn++',
    replace: 'this.turn',
    by: { file: 'test/server/runtime/discovery.test.ts', test: 'all have their turn' },
  },
  {
    name: 'nobody-asked-for-a-gone-shardmaster',
    file: 'server/runtime/discovery/address-poller.ts',
    find: ' ?? (await this.fetchFromMany(nowMs))',
    replace: '',
    by: { file: 'test/server/runtime/discovery.test.ts', test: 'polled shardmaster is gone' },
  },
  {
    name: 'nodes-of-a-configuration-forgotten',
    file: 'server/client/shardmaster-discovery.ts',
    find: 'this.nodes = nodesOf(config)',
    replace: '',
    by: {
      file: 'test/server/client/shardmaster-client.test.ts',
      test: 'when all shardmasters are gone',
    },
  },
  {
    name: 'omitted-addresses-replace-known-ones',
    file: 'server/runtime/discovery/addresses.ts',
    find: 'if (report.omitted) return',
    replace: '',
    by: { file: 'test/server/runtime/discovery.test.ts', test: 'and keeps them' },
  },
  {
    name: 'known-addresses-sent-again',
    file: 'server/runtime/discovery/addresses.ts',
    find: 'this.config > Number(known)',
    replace: 'this.config >= Number(known)',
    by: { file: 'test/server/runtime/discovery.test.ts', test: 'the same size' },
  },
]
