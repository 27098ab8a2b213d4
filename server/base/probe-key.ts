// Keys that the dashboard's prober reads. Nodes serve them like any other, but count no load for them.

export const PROBE_KEY_SUFFIX = '.shardglass-probe'

export function isProbeKey(key: string): boolean {
  return key.endsWith(PROBE_KEY_SUFFIX)
}
