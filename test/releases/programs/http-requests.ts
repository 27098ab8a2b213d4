// One HTTP request with a token.

export type Site = { readonly url: string; readonly token: string }

type Asked = {
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array
  readonly token?: string | null
}

type Got = { readonly status: number; readonly headers: Headers; readonly body: Buffer }

export async function asked(site: Site, path: string, how: Asked = {}): Promise<Got> {
  const { method = 'GET', headers = {}, body, token = site.token } = how
  const bearer = token === null ? {} : { authorization: `Bearer ${token}` }
  const init = { method, headers: { ...bearer, ...headers } }
  const answer = await fetch(site.url + path, body === undefined ? init : { ...init, body })
  const { status } = answer
  return { status, headers: answer.headers, body: Buffer.from(await answer.arrayBuffer()) }
}
