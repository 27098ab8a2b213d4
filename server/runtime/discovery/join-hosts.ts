// The hosts on which replicas may be: nodes send requests there, with their credential. They come with the flag, or
// from a file that it names as `@FILE`, which may change while the cluster runs; and where replicas are already,
// others may be, too.

import { readFileSync } from 'node:fs'
import { describe, type Life, Refusal } from '../../process/lifecycle.ts'
import { type Config, nodesOf } from '../../shardmaster/config.ts'

type Sources = {
  /** As `--join-hosts` has them. */
  readonly given: readonly string[]
  /** Base URLs of the shardmasters. */
  readonly masters: () => readonly string[]
  readonly config: () => Config | null
}

/** Throws Refusal at first; from then on a file that cannot be read leaves the former hosts. */
export function followHosts(
  { given, masters, config }: Sources,
  { log, onReread }: Pick<Life, 'log' | 'onReread'>,
): () => readonly string[] {
  let hosts = given
  try {
    hosts = readHosts(given)
  } catch (cause) {
    throw new Refusal('--join-hosts: its file cannot be read', { cause })
  }
  onReread(() => {
    try {
      hosts = readHosts(given)
    } catch (error) {
      log('error', 'the file of --join-hosts cannot be read: the former hosts stay', {
        error: describe(error),
      })
    }
  })
  return () => {
    const known = config()
    const urls = [...masters(), ...(known === null ? [] : nodesOf(known))]
    return [...hosts, ...urls.filter(url => url !== '').map(url => new URL(url).hostname)]
  }
}

/** One a line or with commas between, as people write them. */
function readHosts(given: readonly string[]): readonly string[] {
  return given.flatMap(item => {
    if (!item.startsWith('@')) return [item]
    const text = readFileSync(item.slice(1), 'utf8').replace(/^\uFEFF/, '')
    return text
      .split(/[\s,]+/)
      .filter(Boolean)
      .map(host => host.toLowerCase())
  })
}
