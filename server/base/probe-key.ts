// Recognises the keys that the dashboard reads to check availability. Nodes serve them like any
// other key, but do not count them as load.

export const PROBE_KEY_SUFFIX = '.shardglass-probe'

export function isProbeKey(key: string): boolean {
  return key.endsWith(PROBE_KEY_SUFFIX)
}
