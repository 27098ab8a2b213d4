// A recovery as shardctl and the dashboard present it: a preview, and what a confirmation runs.

/** A paragraph of a preview. The dashboard sets preconditions apart, and emphasizes each `loss`. */
export type Paragraph =
  | string
  | { readonly type: 'precondition'; readonly text: string }
  | {
      readonly type: 'loss'
      readonly before: string
      readonly loss: string
      readonly after: string
    }

export function switchOffFirst(what: string): Paragraph {
  return { type: 'precondition', text: `Switch off first: ${what}` }
}

/** A sentence on what is lost, and the sentences around it. */
export function lossOf(loss: string, { before = '', after = '' } = {}): Paragraph {
  return { type: 'loss', before: before && `${before} `, loss, after: after && ` ${after}` }
}

export function plainText(paragraph: Paragraph): string {
  if (typeof paragraph === 'string') return paragraph
  if (paragraph.type === 'precondition') return paragraph.text
  return paragraph.before + paragraph.loss + paragraph.after
}

export type Procedure = {
  readonly type: 'procedure'
  /** An imperative, such as "Rebuild the shardmasters". */
  readonly title: string
  /** A table for the preview, whose first row is the heading; empty if there is nothing to list. */
  readonly table: readonly (readonly string[])[]
  /** Paragraphs that say what is lost and what to switch off first. */
  readonly lines: readonly Paragraph[]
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
  | {
      readonly type: 'done' | 'decided'
      readonly lines: readonly string[]
      /** The commands that lead back to full strength. The dashboard offers buttons instead. */
      readonly steps?: readonly string[]
    }
  | { readonly type: 'refused'; readonly detail: string }
