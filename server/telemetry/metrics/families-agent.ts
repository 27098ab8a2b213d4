// What the agent of a served machine exports itself, since no shardmaster may know of it. Its
// /metrics needs no token, so these families must reveal no more than its /readyz.

import { gauge } from './metric-family.ts'

export const AGENT_FAMILIES = {
  agent_is_waiting: gauge(
    ['agent'],
    '1 while a served machine with an empty volume waits; on its base port, without a token',
    { awaited: ['cluster', 'admission'] },
  ),
} as const
