// What a client and a machine's API port agree on, so that the port passes a request to one node.
// The node is named in the path: a port that cannot relay then responds 404, and runs nothing.

/** Followed by the node's `HOST:PORT`, percent-encoded, and the request target for the node. */
export const RELAY_PATH = '/v1/relay/'
/**
 * A response header with one of these values:
 * - `offered`, on health checks and the responses that name nodes: this port relays.
 * - `passed`: the response is the node's own.
 * - `refused`: not sent, since the port does not relay to this address or route.
 * - `failed CODE`: without effect, since the machine's connection to the node failed with this code.
 */
export const RELAY_HEADER = 'shardglass-relay'

/** The base URL of a node behind the API port at `entry`. */
export function relayedBase(entry: string, node: string): string {
  return entry.replace(/\/+$/, '') + RELAY_PATH + encodeURIComponent(new URL(node).host)
}
