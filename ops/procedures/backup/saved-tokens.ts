// Finds the newest tokens in a backup folder. A restore to an earlier time applies them too: a
// token that was revoked since must not work again, and its replacement must work.

import { mergeTokens, NO_TOKENS, type TokenList } from '../../../server/base/tokens.ts'
import type { Reading } from './file-reader.ts'
import { BackupError } from './frames.ts'
import { cutOf, firstReadable, type KnownChain, partsOf } from './inspection.ts'
import type { Choice } from './lineage.ts'

/**
 * Merges each cluster's newest tokens, from the chains that end after `afterMs`. That is the time
 * of the cut being restored, whose tokens are already known.
 */
export async function tokensAfter(
  lineage: Choice['lineage'],
  afterMs: number,
  reading: Reading = {},
): Promise<TokenList> {
  let tokens = NO_TOKENS
  for (const chains of lineage) {
    const later = chains.filter(({ lastAt }) => lastAt > afterMs)
    for (const chain of later.sort((one, other) => other.lastAt - one.lastAt)) {
      const found = await lastTokensOf(chain, reading)
      if (found === null) continue
      tokens = mergeTokens(tokens, found)
      break
    }
  }
  return tokens
}

/**
 * The newest readable tokens of a chain. Damage only causes a warning, because the files being
 * restored are intact.
 */
function lastTokensOf({ files }: KnownChain, reading: Reading): Promise<TokenList | null> {
  const causes = new Set<string>()
  return firstReadable(files.toReversed(), async last => {
    try {
      const { tokensAt } = await cutOf(last)
      if (tokensAt === undefined) return null
      const holder = files.find(({ at }) => at === tokensAt)?.path
      if (holder !== undefined) return await tokensIn(holder, reading)
      throw new BackupError(
        'backup-incomplete',
        `the file with the tokens of ${new Date(tokensAt).toISOString()} is missing`,
      )
    } catch (error) {
      if (error instanceof BackupError && causes.size === 0) {
        causes.add(error.message)
        reading.onWarning?.(`the newest tokens and revocations may be missing: ${error.message}`)
      }
      throw error
    }
  })
}

async function tokensIn(path: string, reading: Reading): Promise<TokenList | null> {
  let tokens: TokenList | null = null
  for await (const part of partsOf(path, reading)) {
    if (part.type !== 'records') continue
    for (const record of part.records) if (record.type === 'tokens') tokens = record.tokens
  }
  return tokens
}
