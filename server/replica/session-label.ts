// Session labels. Clients choose their own names in `Idempotency-Key`, so two tenants may choose
// the same one. A label tells them apart. It consists of `#scope`, which identifies the token's key
// prefix, followed by `#digest`, a hash of the batch, if the name stands for a whole batch. In the
// log, the label is appended to the client's name. A session keeps the label of the request that
// created it.

/** The syntax of a label, as the source of a regular expression. */
export const LABEL_PATTERN = '(?:#[A-Za-z0-9_-]{1,16}){1,2}'
export const LABEL_LENGTH_MAX = 34

/** The name that the client chose. */
export function withoutLabel(client: string): string {
  const at = client.indexOf('#')
  return at < 0 ? client : client.slice(0, at)
}

/** The label at the end of a client's name; '' if there is none. */
export function labelOf(client: string): string {
  return client.slice(withoutLabel(client).length)
}

/** The label without its digest. */
export function scopeOf(label: string): string {
  const at = label.indexOf('#', 1)
  return at < 0 ? label : label.slice(0, at)
}
