// A recovery as shardctl and the dashboard present it: a preview, and what a confirmation runs.

export type Procedure = {
  readonly type: 'procedure'
  /** An imperative, such as "Rebuild the shardmasters". */
  readonly title: string
  /** A table for the preview, whose first row is the heading; empty if there is nothing to list. */
  readonly table: readonly (readonly string[])[]
  /** Paragraphs that say what is lost and what to switch off first. */
  readonly lines: readonly string[]
  /** The preview as data, for JSON output. */
  readonly json: object
  /** What the operator confirms. If this changes after the preview, a new preview is required. */
  readonly consequences: unknown
  /** Performs the recovery. Rejects with a ShardglassError if a request fails. */
  run(options: RunOptions): Promise<ProcedureResult>
}

export type RunOptions = {
  readonly reason?: string | undefined
  /** Called once the recovery is irreversible. */
  readonly onDecided?: () => void
  /** Called before each step of a procedure that has several. */
  readonly onProgress?: (text: string) => void
}

export type ProcedureResult =
  /**
   * `done` means that the group serves again; `decided`, that the recovery is irreversible but
   * nothing is served yet.
   */
  | { readonly type: 'done' | 'decided'; readonly lines: readonly string[] }
  | { readonly type: 'refused'; readonly detail: string }
