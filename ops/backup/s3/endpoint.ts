// Finds the servers from the standard AWS_* variables. No region is assumed for AWS, so a job whose
// variables are missing contacts nobody.

import { isIP } from 'node:net'
import type { Address } from './address.ts'

/** Other tools' names for the endpoint. If one were ignored, the requests would go to AWS. */
const MISTAKEN_NAMES = ['AWS_ENDPOINT', 'AWS_S3_ENDPOINT', 'AWS_S3_ENDPOINT_URL', 'S3_ENDPOINT']
const AWS_REGION = /^[a-z]{2,4}(?:-[a-z]+)+-\d+$/

const STYLE = 'AWS_S3_ADDRESSING_STYLE'

/** With `isVirtual`, a bucket's name goes into the host name instead of the path. */
export type Endpoint = { readonly url: URL; readonly region: string; readonly isVirtual: boolean }

/** A variable without the line end that a Secret often has; undefined if it is empty. */
export function variable(env: NodeJS.ProcessEnv, name: string): string | undefined {
  return env[name]?.trim() || undefined
}

export function endpointOf(env: NodeJS.ProcessEnv, service: 's3' | 'sts'): Endpoint {
  const region = variable(env, 'AWS_REGION') ?? variable(env, 'AWS_DEFAULT_REGION')
  const names = [`AWS_ENDPOINT_URL_${service.toUpperCase()}`, 'AWS_ENDPOINT_URL']
  const name = names.find(one => variable(env, one))
  if (region !== undefined && !(name === undefined ? AWS_REGION : /^[\w-]+$/).test(region)) {
    throw new RangeError(`AWS_REGION must be a region such as eu-west-1, not "${region}"`)
  }
  const style = service === 's3' ? styleIn(env) : 'auto'
  if (name !== undefined) {
    const url = urlIn(env, name)
    if (style === 'virtual' && isIP(url.hostname.replace(/^\[|\]$/g, '')) !== 0)
      throw new RangeError(`${STYLE}=virtual needs a host name in ${name}, not an IP address`)
    return { url, region: region ?? 'us-east-1', isVirtual: style === 'virtual' }
  }
  const mistaken = MISTAKEN_NAMES.find(one => variable(env, one))
  if (mistaken !== undefined) throw new RangeError(`set AWS_ENDPOINT_URL instead of ${mistaken}`)
  if (region === undefined) {
    throw new RangeError('s3:// needs AWS_REGION for AWS, or AWS_ENDPOINT_URL for another server')
  }
  const domain = region.startsWith('cn-') ? 'amazonaws.com.cn' : 'amazonaws.com'
  return {
    url: new URL(`https://${service}.${region}.${domain}`),
    region,
    isVirtual: style !== 'path',
  }
}

/** The URL of a request. A wildcard certificate does not cover a bucket with a dot as a host name. */
export function requestUrl(
  { url, isVirtual }: Endpoint,
  { bucket, key }: Address,
  query: Readonly<Record<string, string>> = {},
): URL {
  const base =
    isVirtual && !bucket.includes('.')
      ? `${url.protocol}//${bucket}.${url.host}`
      : `${url.origin}/${bucket}`
  const target = new URL(key === '' ? base : `${base}/${key.split('/').map(encoded).join('/')}`)
  target.search = Object.entries(query)
    .map(([name, value]) => `${name}=${encoded(value)}`)
    .join('&')
  return target
}

/** The values are those of `addressing_style` in the AWS CLI's configuration. */
function styleIn(env: NodeJS.ProcessEnv): string {
  const style = variable(env, STYLE)?.toLowerCase() ?? 'auto'
  if (['auto', 'path', 'virtual'].includes(style)) return style
  throw new RangeError(`${STYLE} must be auto, path or virtual, not "${style}"`)
}

function urlIn(env: NodeJS.ProcessEnv, name: string): URL {
  const text = variable(env, name) ?? ''
  const url = /^https?:\/\//.test(text) && URL.canParse(text) ? new URL(text) : null
  if (url !== null && url.href === `${url.origin}/`) return url
  throw new RangeError(`${name} must be http(s)://HOST[:PORT], without a bucket or credentials`)
}

/** Percent-encodes all but RFC 3986's unreserved characters, as the signature does. */
function encoded(text: string): string {
  const escapeOf = (mark: string): string => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`
  return encodeURIComponent(text).replace(/[!'()*]/g, escapeOf)
}
