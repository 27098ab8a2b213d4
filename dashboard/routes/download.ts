// Sends a file as it is produced, no faster than the browser takes it. If the producer fails, the
// connection ends without the response's last chunk, so the browser reports a failed download.

import { generateCookie } from 'hono/cookie'
import { ShardglassError } from '../../server/client/clerk.ts'
import type { Download } from '../page.ts'
import { FORM_ID_FIELD } from '../views/layout.tsx'
import type { Env, Request, Site } from './context.ts'
import type { FileSender } from './submissions.ts'

/** A browser that takes nothing for this long is cut off, which frees what the producer holds. */
const STALLED_MS = 60_000

/** Rejects if the first piece fails, while an error page is still possible. */
export async function download({ onFault }: Site, file: Download): Promise<FileSender<Request>> {
  const { pieces, contentType, name } = file
  const first = await pieces.next()
  return request => {
    const source = new Source({ pieces, outgoing: request.env?.outgoing, onFault }, first)
    const formId = request.var.form.get(FORM_ID_FIELD) ?? ''
    const headers = {
      'content-type': contentType,
      'content-disposition': `attachment; filename="${name}"`,
      'x-accel-buffering': 'no',
      // Tells assets/busy.js that the form's button is no longer busy.
      'set-cookie': generateCookie('shardglass_download', formId, { maxAge: 60, sameSite: 'Lax' }),
    }
    return new Response(new ReadableStream(source, { highWaterMark: 0 }), { headers })
  }
}

class Source {
  private readonly options: Pick<Download, 'pieces'> &
    Pick<Site, 'onFault'> & { readonly outgoing: Env['Bindings']['outgoing'] }
  private first: IteratorResult<string | Uint8Array> | null
  private stall: NodeJS.Timeout | undefined
  private isCancelled = false
  private hasFailed = false

  constructor(options: Source['options'], first: IteratorResult<string | Uint8Array>) {
    this.options = options
    this.first = first
    this.awaitReader()
  }

  async pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    // A producer that has failed reports its end next, which must not end the response.
    if (this.hasFailed) return
    clearTimeout(this.stall)
    const piece = this.first ?? (await this.options.pieces.next().catch(this.breakOff))
    this.first = null
    if (this.isCancelled) return
    if (piece?.done) return controller.close()
    if (piece !== null) controller.enqueue(Buffer.from(piece.value))
    this.awaitReader()
  }

  async cancel(): Promise<void> {
    this.isCancelled = true
    clearTimeout(this.stall)
    await this.options.pieces.return(undefined)
  }

  /** Ends the socket itself: at an error of the stream, the adapter would drop the unsent bytes. */
  private readonly breakOff = (error: unknown): null => {
    const { outgoing, onFault } = this.options
    this.hasFailed = true
    if (!(error instanceof ShardglassError)) onFault(error)
    if (outgoing === undefined) throw error
    // The response holds its last chunks until the end of this turn.
    setImmediate(() => outgoing.socket?.destroySoon())
    return null
  }

  private awaitReader(): void {
    const cutOff = (): void => {
      this.options.outgoing?.destroy()
      this.cancel().catch(this.options.onFault)
    }
    this.stall = setTimeout(cutOff, STALLED_MS).unref()
  }
}
