// Parses a list of shards as users type it: `3`, `3,17`, `40-47`, in any order.

/** The shards, sorted and distinct, or an error message for invalid text or more than `max`. */
export function shardsIn(words: readonly string[], max: number): readonly number[] | string {
  const found = new Set<number>()
  for (const word of words.flatMap(text => text.split(/[\s,]+/)).filter(Boolean)) {
    const match = /^(\d{1,7})(?:[-–](\d{1,7}))?$/.exec(word)
    if (match === null) return 'Shards are numbers, or ranges such as 3-7.'
    const [first, last] = [Number(match[1]), Number(match[2] ?? match[1])]
    if (last < first) return `The range ${word} is reversed: write ${last}-${first}.`
    if (last - first >= max) return `At most ${max} shards can be moved at once.`
    for (let shard = first; shard <= last; shard++) found.add(shard)
  }
  if (found.size === 0) return 'Choose at least one shard.'
  if (found.size > max) return `At most ${max} shards can be moved at once.`
  return [...found].sort((one, other) => one - other)
}
