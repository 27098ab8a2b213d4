// The pages of which `npm run screenshots` takes a picture.

/** A picture's name and its page. With `link`, the page to which the first such link leads. */
export type Shot = readonly [name: string, path: string, link?: string]

/** The tool writes and deletes this key, so that it has a history. */
export const SHOWN_KEY = 'settings/banner'

export const SHOTS: readonly Shot[] = [
  ['overview', '/'],
  ['clients', '/clients'],
  ['client', '/clients?token=checkout'],
  ['timeline', '/timeline?from=5m'],
  ['metrics', '/timeline?from=5m&view=groups'],
  ['requests', '/requests'],
  ['machines', '/machines'],
  ['machine', '/machines/m3?from=5m'],
  ['drain', '/reconfigure/machines?op=drain&name=m2&for=30min'],
  ['nodes', '/nodes'],
  ['defragment', '/defragment'],
  ['group', '/groups/2'],
  ['recovery', '/groups/2/recovery'],
  ['upgrade', '/upgrade'],
  ['network', '/network'],
  ['shards', '/shards'],
  ['shard', '/shards/5'],
  ['configs', '/configs'],
  ['config', '/configs/2'],
  ['undo', '/configs/2/undo'],
  ['compare', '/configs/1..2'],
  ['handoff', '/configs?show=handoffs', 'a[href^="/handoffs/"]'],
  ['reconfigure', '/reconfigure'],
  ['plan', '/reconfigure/plan?op=leave&gid=1'],
  ['traces', '/traces'],
  ['spans', '/traces?order=newest'],
  ['trace', '/machines', 'a[href^="/traces/"]'],
  ['instance', '/traces?name=paxos.instance&gid=1&origin=own', 'a[href*="/instances/"]'],
  ['election', '/traces?name=paxos.election', 'a[href^="/elections/"]'],
  ['audit', '/audit'],
  ['keys', '/keys'],
  ['key', `/keys?key=${SHOWN_KEY}`],
  ['key-new', '/keys/new?prefix=settings/'],
  ['key-delete', '/keys/delete?prefix=settings'],
  ['settings', '/settings'],
  ['time-zone', '/time-zone'],
  ['runbook', '/runbook'],
  ['login', '/login'],
]
