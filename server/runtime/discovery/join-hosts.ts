// The hosts on which replicas are allowed. The list matters because nodes send the peer token to
// every replica. It consists of --join-hosts, which may name a reloadable file as `@FILE`, and of
// the hosts that already have a replica or a registered agent.

import { isIPv6 } from 'node:net'
import { describe, type Lifecycle, Refusal } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { readTextFile } from '../../process/text-file.ts'
import { awaitingFile } from '../../process/transient.ts'
import { type Config, nodesOf } from '../../shardmaster/config/config.ts'

type Sources = {
  /** The items of `--join-hosts`. */
  readonly given: readonly string[]
  /** Base URLs of the shardmasters. */
  readonly masters: () => readonly string[]
  readonly config: () => Config | null
  /** Base URLs of the registered machines' agents. */
  readonly agents?: () => readonly string[]
}

/**
 * Returns a function that gives the allowed hosts; SIGHUP reloads the file. Throws a Refusal if the
 * file cannot be read now. A failed reload keeps the previous hosts.
 */
export function followHosts(
  { given, masters, config, agents = () => [] }: Sources,
  { log, onReload }: Pick<Lifecycle, 'log' | 'onReload'>,
): () => readonly string[] {
  let hosts = given
  try {
    hosts = awaitingFile(() => readHosts(given, log))
  } catch (cause) {
    throw new Refusal('--join-hosts: its file cannot be read', { cause })
  }
  onReload(() => {
    try {
      hosts = readHosts(given, log)
    } catch (error) {
      log('error', 'failed to reload the --join-hosts file: keeping the previous hosts', {
        error: describe(error),
      })
    }
  })
  return () => {
    const known = config()
    const urls = [...masters(), ...agents(), ...(known === null ? [] : nodesOf(known))]
    return [...hosts, ...urls.filter(url => url !== '').map(url => new URL(url).hostname)]
  }
}

/**
 * Expands each `@FILE` item. In a file, white space or commas separate hosts, and `#` starts a
 * comment.
 */
function readHosts(given: readonly string[], log: Log): readonly string[] {
  const hosts = given
    .map(item => (item.startsWith('@') ? readTextFile(item.slice(1)).replace(/#.*/g, '') : item))
    .flatMap(text => text.toLowerCase().split(/[\s,]+/))
    .filter(Boolean)
    .map(host => (isIPv6(host) ? `[${host}]` : host))
  for (const entry of hosts.filter(host => !/^(\*|[\w.-]+|\[[\da-f:.]+\])$/.test(host))) {
    log('warn', '--join-hosts: an entry is not a host name, .domain or IP address', { entry })
  }
  return hosts
}
