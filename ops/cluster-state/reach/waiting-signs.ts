// How a served machine with an empty volume shows itself to observers. It knows none of the
// cluster's tokens, so these lines of its metrics are public.

export const AWAITS_CLUSTER = 'shardglass_agent_is_waiting{awaited="cluster"} 1'
export const AWAITS_ADMISSION = 'shardglass_agent_is_waiting{awaited="admission"} 1'
/** How the reason in the 503 of its ports begins, until it has found a cluster. */
export const NO_CLUSTER = 'this machine has no cluster'
