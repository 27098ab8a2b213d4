// The names by which clients reach the fronts, and what each of them selects. A name's first label
// may select a keyspace, as in `events.db.example`.

import { isIP } from 'node:net'
import { LOOPBACK } from '../http/exchange.ts'

export type NameSources = {
  /** The base URLs of all fronts. */
  fronts(): readonly string[]
  /** The names and addresses in this front's certificate. */
  certified(): readonly string[]
  isKeyspace(name: string): boolean
  /** Whether some token reaches this keyspace only by its label, because it is not the first. */
  needsLabel(name: string): boolean
}

export class HostNames {
  private readonly sources: NameSources

  constructor(sources: NameSources) {
    this.sources = sources
  }

  /**
   * Whether a host asks for another keyspace beyond doubt. Creating a keyspace `etcd` must not lock
   * out the users of `etcd.example.com`, so a label alone proves nothing.
   */
  isMisdirected(host: string, reached: string): boolean {
    const { keyspace, rest } = this.split(host)
    if (keyspace === null || keyspace === reached) return false
    const machines = this.machines()
    if (machines.includes(host)) return false
    const certified = this.sources.certified()
    return (
      machines.includes(rest) ||
      certified.includes(rest) ||
      certified.includes(`${reached}.${rest}`) ||
      (rest !== '' && this.sources.needsLabel(keyspace))
    )
  }

  /**
   * The aliases that stand for the machines in the way that `host` does, with `host` among them.
   * They differ only in their numbers, or else they share a domain and are as many as the machines.
   * Clients may have a DNS of their own, so no name is looked up.
   */
  siblingsOf(host: string): readonly string[] {
    const machines = this.machines()
    const own = this.split(host)
    const aliases = this.sources
      .certified()
      .filter(name => !machines.includes(name) && !LOOPBACK.test(name) && !/[*:]/.test(name))
      .filter(name => this.split(name).keyspace === own.keyspace)
    if (!aliases.includes(host)) return [host]
    const numbered = aliases.filter(name => unnumbered(name) === unnumbered(host))
    if (numbered.length > 1 || isIP(host) !== 0) return numbered
    const ofDomain = aliases.filter(name => domainOf(this.split(name).rest) === domainOf(own.rest))
    return ofDomain.length === machines.length ? ofDomain : [host]
  }

  private machines(): readonly string[] {
    return this.sources.fronts().map(url => new URL(url).hostname)
  }

  private split(host: string): { readonly keyspace: string | null; readonly rest: string } {
    const label = labelOf(host)
    if (!this.sources.isKeyspace(label) || isIP(host) !== 0) return { keyspace: null, rest: host }
    return { keyspace: label, rest: domainOf(host) }
  }
}

/** The first label of a host name. */
export function labelOf(host: string): string {
  const dot = host.indexOf('.')
  return dot < 0 ? host : host.slice(0, dot)
}

function unnumbered(name: string): string {
  return name.replace(/\d+/g, '0')
}

/** What follows the first label; '' if there is only one. */
function domainOf(name: string): string {
  return name.replace(/^[^.]*\.?/, '')
}
