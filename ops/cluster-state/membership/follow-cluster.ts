// Keeps the archive, the dashboard or an agent up to date with the cluster's addresses and tokens.

import { ActRecorder } from '../../../server/http/acts/recorder.ts'
import type { AcceptedTokens } from '../../../server/http/tokens/accepted-tokens.ts'
import { TokenFollower } from '../../../server/http/tokens/token-follower.ts'
import { AddressBook, type AddressBookOptions } from './address-book.ts'

export type Following = Pick<AddressBook, 'shardmasters' | 'groups'> & {
  /** Sends the process's administrative acts to the shardmasters. */
  readonly acts: ActRecorder
  stop(): void
}

/**
 * Starts following. `process` is the caller's name in the output of `shardctl token`.
 * `options.folder` must exist.
 */
export async function followCluster(
  process: string | (() => readonly [string, ...string[]]),
  tokens: AcceptedTokens,
  options: AddressBookOptions & { readonly acts?: ActRecorder },
): Promise<Following> {
  const { folder, credential, log, acts = new ActRecorder(tokens) } = options
  void tokens.keepIn(folder)
  const book = new AddressBook(options)
  const shardmasters = (): readonly string[] => book.shardmasters()
  const names = typeof process === 'string' ? () => [process] : process
  const who = { names, cluster: null, usesArchive: false }
  const follower = new TokenFollower({ ...who, tokens, shardmasters, credential, log })
  acts.tokens = tokens
  acts.start({ shardmasters, credential, log })
  await follower.start()
  const stop = (): void => {
    follower.stop()
    acts.stop()
    void book.stop()
    tokens.stop()
  }
  return { shardmasters, groups: () => book.groups(), acts, stop }
}
