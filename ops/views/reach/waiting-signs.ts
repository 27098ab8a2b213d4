// How a served machine with an empty volume shows itself to observers. It knows none of the
// cluster's tokens, so both signs are public.

/** How the reason in the 503 of its ports begins, until it has found a cluster. */
export const NO_CLUSTER = 'this machine has no cluster'
/** The line in its agent's metrics from then on, until it is admitted. */
export const AWAITS_ADMISSION = 'shardglass_agent_is_waiting{awaited="admission"} 1'
