// The values of PromQL: labelled series at one instant.

export type Labels = Readonly<Record<string, string>>

export type Series = {
  readonly labels: Labels
  readonly value: number
  /** A quantile beyond the last bucket of its histogram: the true value is larger. */
  readonly isLowerBound?: true
}

export type Vector = readonly Series[]

const signatures = new WeakMap<Labels, string>()

/** A key that is equal for label sets that agree on `names`, or by default on all labels. */
export function signatureOf(labels: Labels, names: readonly string[] | null = null): string {
  if (names !== null) return names.map(name => labels[name] ?? '').join('\n')
  let signature = signatures.get(labels)
  if (signature === undefined) {
    const pairs = Object.entries(labels).map(([name, value]) => `${name}=${value}`)
    signature = pairs.sort().join()
    signatures.set(labels, signature)
  }
  return signature
}

export function pick(labels: Labels, names: readonly string[]): Labels {
  const picked: Record<string, string> = {}
  for (const name of names) if (labels[name] !== undefined) picked[name] = labels[name]
  return picked
}
