// What a backup reads from the cluster besides keys (identity, configuration, tokens), and the
// running totals of a chain's files.

import { isNative, mergeTokens, NO_TOKENS, type TokenList } from '../../server/base/tokens.ts'
import type { CaptureOptions, TakenCut } from './capture/capture.ts'
import type { BackupWriter, Written } from './file-writer.ts'
import type { BackupRecord, Origin } from './records.ts'

export type Description = { readonly origin: Origin; readonly config: CaptureOptions['config'] }

export type SourceCluster = {
  /** Describes whichever cluster is at the addresses now. */
  describe(signal: AbortSignal): Promise<Description>
  /** Rejects if the shardmasters do not respond, or belong to another cluster by now. */
  tokens(origin: Origin, signal: AbortSignal): Promise<TokenList>
}

export type FinishedFile = {
  readonly origin: Origin
  readonly cut: TakenCut
  readonly written: Written
  readonly isFull: boolean
}

/** What the files of one chain hold so far. A single backup is a chain of one file. */
export class Contents {
  puts = 0
  tokens = NO_TOKENS
  private writtenTokens = NO_TOKENS
  private tokensAt: number | undefined

  get hasNewTokens(): boolean {
    return this.tokens !== this.writtenTokens
  }

  /**
   * Merges tokens into the known ones instead of replacing them, so that shardmasters that have
   * lost their data cannot remove a revocation from the backup.
   */
  addTokens(tokens: TokenList): void {
    const merged = mergeTokens(this.tokens, tokens)
    if (JSON.stringify(merged) !== JSON.stringify(this.tokens)) this.tokens = merged
  }

  write(file: BackupWriter, records: readonly BackupRecord[]): Promise<void> {
    file.hasKeyspaces ||= !this.tokens.entries.every(isNative)
    for (const { type } of records) if (type === 'put') this.puts += 1
    return file.write(records)
  }

  async finish(file: BackupWriter, cut: TakenCut): Promise<Written> {
    if (this.hasNewTokens) {
      this.writtenTokens = this.tokens
      this.tokensAt = cut.at
      await file.write([{ type: 'tokens', tokens: this.tokens }])
    }
    const { puts, tokensAt } = this
    return file.finish({ ...cut, puts, ...(tokensAt !== undefined && { tokensAt }) })
  }
}
