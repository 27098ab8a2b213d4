// A recovery as shardctl and the dashboard present it: a preview, and what a confirmation runs.

export type Procedure = {
  readonly type: 'procedure'
  /** An imperative, such as "Rebuild the shardmasters". */
  readonly title: string
  /** The first row is the heading; empty if there is nothing to list. */
  readonly table: readonly (readonly string[])[]
  /** One paragraph each: what is lost, and what to switch off first. */
  readonly lines: readonly string[]
  /** The same for programs. */
  readonly facts: object
  /** What a confirmation agrees to. If it has changed, the operator must look again. */
  readonly terms: unknown
  /** Rejects with a ShardglassError. */
  run(options: RunOptions): Promise<ProcedureResult>
}

export type RunOptions = {
  readonly reason?: string | undefined
  /** Called when there is no way back. */
  readonly onDecided?: () => void
}

export type ProcedureResult =
  /** `decided`: it takes effect without another command, but nothing is served yet. */
  | { readonly type: 'done' | 'decided'; readonly lines: readonly string[] }
  | { readonly type: 'refused'; readonly detail: string }
