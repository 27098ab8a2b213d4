// The part of S3 that backups use, in memory. It checks the access key and the time of a request,
// but not its signature: seaweedfs.test.ts runs the same scenarios on a real server.

import { createHash, randomUUID } from 'node:crypto'
import {
  type Answer,
  accessKeyOf,
  type Backend,
  BUCKET,
  type Call,
  KEYS,
  refusal,
} from './front.ts'
import { elementsIn, textElement, textIn } from './xml.ts'

/** Far below S3's 1,000, so that short chains have several pages. */
export const PAGE_KEYS = 5
const etagOf = (body: Buffer): string => `"${createHash('md5').update(body).digest('hex')}"`
const resultOf = (name: string, text: string): string =>
  `<Result>${textElement(name, text)}</Result>`
const metadataOf = ({ headers }: Call) =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => name.startsWith('x-amz-meta-')))

export function fakeS3(): Backend {
  const objects = new Map()
  const uploads = new Map()

  function store(key: string, { headers }: Call, body: Buffer, metadata: object): Answer {
    const current = objects.get(key)?.headers.etag
    if ((headers['if-none-match'] && current) || (headers['if-match'] ?? current) !== current)
      return refusal(412, 'PreconditionFailed')
    const etag = etagOf(body)
    objects.set(key, {
      body,
      headers: { ...metadata, etag, 'last-modified': new Date().toUTCString() },
    })
    return { status: 200, headers: { etag }, body: resultOf('ETag', etag) }
  }

  function get(key: string, { headers: { range } }: Call): Answer {
    if (!objects.has(key)) return refusal(404, 'NoSuchKey')
    const { body, headers } = objects.get(key)
    if (range === undefined) return { status: 200, headers, body }
    const [from, to = body.length - 1] = range.match(/\d+/g).map(Number)
    if (from >= body.length) return refusal(416, 'InvalidRange')
    return {
      status: 206,
      headers: { ...headers, 'content-range': `bytes ${from}-${to}/${body.length}` },
      body: body.subarray(from, to + 1),
    }
  }

  function list(query: URLSearchParams): Answer {
    const prefix = query.get('prefix')
    const below = [...objects.keys()].filter(key => key.startsWith(prefix))
    const names = [
      ...new Set(below.map(key => key.slice(0, key.indexOf('/', prefix.length) + 1 || undefined))),
    ]
      .filter(name => name > (query.get('continuation-token') ?? ''))
      .sort()
    const page = names
      .slice(0, PAGE_KEYS)
      .map(name =>
        name.endsWith('/')
          ? `<CommonPrefixes>${textElement('Prefix', name)}</CommonPrefixes>`
          : `<Contents>${textElement('Key', name)}<Size>${objects.get(name).body.length}</Size></Contents>`,
      )
    page.push(textElement('IsTruncated', `${names.length > PAGE_KEYS}`))
    if (names.length > PAGE_KEYS)
      page.push(textElement('NextContinuationToken', names[PAGE_KEYS - 1]))
    return { status: 200, body: `<ListBucketResult>${page.join('')}</ListBucketResult>` }
  }

  function onBucket({ url: { searchParams: query }, body }: Call): Answer {
    if (query.has('list-type')) return list(query)
    if (query.has('uploads')) {
      const all = [...uploads.values()].map(
        ({ key }) => `<Upload>${textElement('Key', key)}</Upload>`,
      )
      return { status: 200, body: `<Result>${all.join('')}</Result>` }
    }
    const deleted = elementsIn(`${body}`, 'Object')
    if (deleted.length > 1000) return refusal(400, 'MalformedXML')
    for (const xml of deleted) objects.delete(textIn(xml, 'Key'))
    return { status: 200 }
  }

  function onUpload(id: string, call: Call): Answer {
    if (!uploads.has(id)) return refusal(404, 'NoSuchUpload')
    const { key, parts, metadata } = uploads.get(id)
    if (call.method === 'PUT') {
      parts[call.url.searchParams.get('partNumber')] = call.body
      return { status: 200, headers: { etag: etagOf(call.body) } }
    }
    const body = Buffer.concat(
      elementsIn(`${call.body}`, 'PartNumber').map(number => parts[number]),
    )
    const answer = call.method === 'POST' ? store(key, call, body, metadata) : { status: 204 }
    if (answer.status < 300) uploads.delete(id)
    return answer
  }

  return call => {
    const { method, url, headers } = call
    if (!(accessKeyOf(call) in KEYS)) return refusal(403, 'InvalidAccessKeyId')
    const signedAt = Date.parse(
      headers['x-amz-date'].replace(/(....)(..)(..T..)(..)/, '$1-$2-$3:$4:'),
    )
    if (Math.abs(signedAt - Date.now()) > 900_000) return refusal(403, 'RequestTimeTooSkewed')
    const [, bucket, ...segments] = decodeURIComponent(url.pathname).split('/')
    const key = segments.join('/')
    if (bucket !== BUCKET) return refusal(404, 'NoSuchBucket')
    if (key === '') return onBucket(call)
    if (url.searchParams.has('uploadId')) return onUpload(url.searchParams.get('uploadId'), call)
    if (method === 'GET') return get(key, call)
    if (method === 'PUT') return store(key, call, call.body, metadataOf(call))
    if (method === 'DELETE') {
      objects.delete(key)
      return { status: 204 }
    }
    const id = randomUUID()
    uploads.set(id, { key, parts: {}, metadata: metadataOf(call) })
    return { status: 200, body: resultOf('UploadId', id) }
  }
}
