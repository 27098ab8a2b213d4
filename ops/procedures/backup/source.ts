// What a backup reads from the cluster besides keys (identity, configuration, tokens), and the
// running totals of a chain's files.

import { KEYSPACES_MAX } from '../../../server/base/limits.ts'
import { isNative, mergeTokens, NO_TOKENS, type TokenList } from '../../../server/base/tokens.ts'
import {
  hasKeys,
  type Inventory,
  InventoryTaker,
  restorableIds,
} from '../../../server/shardkv/inventory.ts'
import type { CaptureOptions, TakenCut } from './capture/capture.ts'
import type { BackupWriter, Written } from './file-writer.ts'
import {
  addToInventory,
  type BackupRecord,
  type Cut,
  type Holdings,
  type Origin,
} from './records.ts'

export type Description = {
  readonly origin: Origin
  readonly config: CaptureOptions['config'] & { readonly epoch?: number }
}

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
  tokens = NO_TOKENS
  private puts = 0
  private readonly taker = new InventoryTaker()
  private hasHadKeys = false
  private writtenTokens = NO_TOKENS
  private tokensAt: number | undefined

  get inventory(): Inventory {
    return this.taker.inventory
  }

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
    for (const record of records) {
      if (record.type === 'put') this.puts += 1
      addToInventory(this.taker, record)
    }
    return file.write(records)
  }

  async finish(file: BackupWriter, cut: Cut): Promise<Written> {
    if (this.hasNewTokens) {
      this.writtenTokens = this.tokens
      this.tokensAt = cut.at
      await file.write([{ type: 'tokens', tokens: this.tokens }])
    }
    const { puts, tokensAt } = this
    const holdings = this.holdingsAtCut(file.isFull)
    return file.finish({ ...cut, puts, holdings, ...(tokensAt !== undefined && { tokensAt }) })
  }

  private holdingsAtCut(isFull: boolean): Holdings {
    const { inventory } = this
    this.hasHadKeys ||= hasKeys(inventory)
    const keyspaces = restorableIds(inventory)
    const sources = inventory.keyspaces.flatMap(({ asOf }) => asOf ?? [])
    return {
      hasKeys: this.hasHadKeys,
      // After the loss of the catalog there can be more keyspaces than a summary has room for.
      ...(isFull && keyspaces.length <= KEYSPACES_MAX && { keyspaces }),
      ...(sources.length > 0 && { restoringFrom: Math.min(...sources) }),
    }
  }
}
