// Chooses the token for polling: the dashboard's own, or a logged-in user's while the dashboard has
// no token that all nodes accept.

import type { NodeView } from '../model/node-status.ts'

export type TokenSources = {
  readonly own: () => string | null
  readonly ofSession: () => string | null
  /** Whether that node accepts the token now. */
  readonly isAccepted: (url: string, token: string) => Promise<boolean>
}

const RECHECK_MS = 30_000
const NAMES_SHOWN = 3

export class ReaderToken {
  private readonly sources: TokenSources
  /** Nodes that have rejected the dashboard's own token. */
  private rejecting: readonly NodeView[] = []
  private checkedAt = 0

  constructor(sources: TokenSources) {
    this.sources = sources
  }

  current(): string | null {
    const { own, ofSession } = this.sources
    return this.rejecting.length > 0 ? (ofSession() ?? own()) : (own() ?? ofSession())
  }

  /** Why recording depends on a login, and the remedy. */
  get problem(): string | null {
    if (this.sources.own() === null) {
      return 'The dashboard has no token of its own, and records only while a user is logged in. Start it with --peer-token-file or --reader-token-file.'
    }
    if (this.rejecting.length === 0) return null
    const names = this.rejecting.slice(0, NAMES_SHOWN).map(({ name }) => name)
    const more = this.rejecting.length - names.length
    return `The dashboard's token is rejected by ${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}, so recording is complete only while a user is logged in. Check its --peer-token-file or --reader-token-file.`
  }

  /** Updates the list of nodes that reject the dashboard's token. Called after each poll. */
  async note(nodes: readonly NodeView[], now: number): Promise<void> {
    const own = this.sources.own()
    if (own === null) return
    if (this.current() === own) {
      this.rejecting = nodes.filter(node => node.rejectsToken)
      this.checkedAt = now
    } else if (Math.abs(now - this.checkedAt) >= RECHECK_MS) {
      this.checkedAt = now
      const known = this.rejecting.filter(({ url }) => nodes.some(node => node.url === url))
      const accepted = await Promise.all(known.map(({ url }) => this.sources.isAccepted(url, own)))
      this.rejecting = known.filter((_, index) => !accepted[index])
    }
  }
}
