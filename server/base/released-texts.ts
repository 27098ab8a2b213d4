// Turns the texts by which released nodes tell some cases apart into codes. Those nodes send nothing
// else, and released programs match the same words, so these texts are a frozen format.

/** The `detail` of a rejection, by the file that words it. */
const REJECTIONS = [
  ['group-alive', /if it has just failed, retry in 5 s$/], // shardmaster/recovery/guard.ts
  ['restoring', /^a restore is in progress: finish it /], // shardmaster/recovery/restore.ts
  ['no-route', /^there is no such resource/], // http/route-table.ts
  ['tls', /^TLS: /], // client/connection/tls-error.ts
  ['id-in-use', /^another process with this replica id runs /], // network/identity.ts
] as const

/** The `warnings` of a plan, from shardmaster/changes/. */
const WARNINGS = [
  ['unchanged', /^nothing changes/],
  ['uneven', /^leaves the groups uneven/],
  ['size', /^moves \d+ shards? \(/],
] as const

export function rejectionCode(detail: string): (typeof REJECTIONS)[number][0] | null {
  return REJECTIONS.find(([, words]) => words.test(detail))?.[0] ?? null
}

export function warningCode(warning: string): (typeof WARNINGS)[number][0] | null {
  return WARNINGS.find(([, words]) => words.test(warning))?.[0] ?? null
}
