// Parses server-sent events from the chunks of a response.

export type ServerEvent = {
  /** Null if the event has no id. */
  readonly id: string | null
  readonly name: string
  readonly data: string
}

export async function* eventsIn(chunks: AsyncIterable<string>): AsyncGenerator<ServerEvent> {
  let begun: string[] = []
  for await (const chunk of chunks) {
    begun.push(chunk)
    // Join the chunks of a large event once, not once per chunk.
    if (!chunk.includes('\n')) continue
    const text = begun.join('')
    let start = 0
    for (let end = text.indexOf('\n\n'); end >= 0; end = text.indexOf('\n\n', start)) {
      const event = eventOf(text.slice(start, end))
      start = end + 2
      if (event.data !== '') yield event
    }
    begun = [text.slice(start)]
  }
}

function eventOf(text: string): ServerEvent {
  const fields = new Map<string, string[]>()
  for (const line of text.split('\n')) {
    const [, name = '', value = ''] = /^([^:]*): ?(.*)$/s.exec(line) ?? []
    fields.set(name, [...(fields.get(name) ?? []), value])
  }
  const last = (name: string) => fields.get(name)?.at(-1)
  const data = fields.get('data')?.join('\n') ?? ''
  return { id: last('id') ?? null, name: last('event') ?? 'message', data }
}
