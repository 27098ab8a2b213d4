// The ids of the clusters that `npm start` and `shardglass dev` make for trying things out. Nobody
// is expected to back those up.

const TRIAL_ID = /^(?:local|dev)-[\da-f]{12}$/

/** `random` has six bytes. */
export function trialClusterId(kind: 'local' | 'dev', random: Uint8Array): string {
  return `${kind}-${Buffer.from(random).toString('hex')}`
}

export function isTrialCluster(id: string): boolean {
  return TRIAL_ID.test(id)
}
