// The pages that are looked at, by the name of their picture.

export function pagesOf(at: {
  readonly config: number
  readonly slot: number
}): readonly (readonly [string, string])[] {
  const { config, slot } = at
  return [
    ['overview', '/'],
    ['timeline', '/timeline?from=15m'],
    ['requests', '/requests'],
    ['reconfigure', '/reconfigure'],
    ['plan', '/reconfigure/plan?op=leave&gid=1'],
    ['configs', '/configs'],
    ['config', `/configs/${config}`],
    ['compare', `/configs/${config - 1}..${config}`],
    ['groups', '/groups'],
    ['group', '/groups/2'],
    ['shards', '/shards'],
    ['shard', '/shards/5'],
    ['machines', '/machines'],
    ['nodes', '/nodes'],
    ['recovery', '/groups/2/recovery'],
    ['upgrade', '/upgrade'],
    ['instances', '/instances'],
    ['instance', `/groups/1/instances/${slot}?step=7`],
    ['handoffs', '/handoffs'],
    ['handoff', `/handoffs/${config}/22`],
    ['traces', '/traces'],
    ['audit', '/audit'],
    ['keys', '/keys?key=greeting'],
    ['charts', '/charts'],
    ['settings', '/settings'],
    ['runbook', '/runbook'],
  ]
}
