// Finds the servers from the standard AWS_* variables and the profile. No region is assumed for AWS,
// so a job whose settings are missing contacts nobody.

import { isIP } from 'node:net'

/** Other tools' names for the endpoint. If one were ignored, the requests would go to AWS. */
const MISTAKEN_NAMES = ['AWS_ENDPOINT', 'AWS_S3_ENDPOINT', 'AWS_S3_ENDPOINT_URL', 'S3_ENDPOINT']
const AWS_REGION = /^[a-z]{2,4}(?:-[a-z]+)+-\d+$/
const STYLE = 'AWS_S3_ADDRESSING_STYLE'
/** The SDK would refuse an endpoint while a variable or the profile turns these on for AWS. */
const NOT_AWS = { useFipsEndpoint: false, useDualstackEndpoint: false } as const

/** A section of ~/.aws/config and ~/.aws/credentials. */
export type Profile = Readonly<Record<string, string | undefined>>

/** Options of the SDK's clients. Without `endpoint`, it finds the region's at AWS. */
export type Server = {
  readonly endpoint?: string
  readonly region: string
  readonly forcePathStyle: boolean
  readonly useFipsEndpoint?: false
  readonly useDualstackEndpoint?: false
}

/** A variable without the line end that a Secret often has; undefined if it is empty. */
export function variable(env: NodeJS.ProcessEnv, name: string): string | undefined {
  return env[name]?.trim() || undefined
}

/** Throws a RangeError for a mistake in the settings. */
export function serverOf(env: NodeJS.ProcessEnv, profile: Profile): Server {
  const endpoint = endpointOf(env, profile, 'S3')
  const region =
    variable(env, 'AWS_REGION') ?? variable(env, 'AWS_DEFAULT_REGION') ?? profile.region
  if (region !== undefined && !(endpoint === undefined ? AWS_REGION : /^[\w-]+$/).test(region)) {
    throw new RangeError(`AWS_REGION must be a region such as eu-west-1, not "${region}"`)
  }
  const style = variable(env, STYLE)?.toLowerCase() ?? 'auto'
  if (!['auto', 'path', 'virtual'].includes(style))
    throw new RangeError(`${STYLE} must be auto, path or virtual, not "${style}"`)
  if (endpoint !== undefined) {
    if (style === 'virtual' && isIP(new URL(endpoint).hostname.replace(/^\[|\]$/g, '')) !== 0)
      throw new RangeError(`${STYLE}=virtual needs a host name, not the IP address ${endpoint}`)
    return {
      ...NOT_AWS,
      endpoint,
      region: region ?? 'us-east-1',
      forcePathStyle: style !== 'virtual',
    }
  }
  const mistaken = MISTAKEN_NAMES.find(one => variable(env, one))
  if (mistaken !== undefined) throw new RangeError(`set AWS_ENDPOINT_URL instead of ${mistaken}`)
  if (region === undefined) {
    throw new RangeError('s3:// needs AWS_REGION for AWS, or AWS_ENDPOINT_URL for another server')
  }
  return { region, forcePathStyle: style === 'path' }
}

/** The origin of a server other than AWS's, if one is set. */
export function endpointOf(
  env: NodeJS.ProcessEnv,
  profile: Profile,
  service: 'S3' | 'STS',
): string | undefined {
  const name = [`AWS_ENDPOINT_URL_${service}`, 'AWS_ENDPOINT_URL'].find(one => variable(env, one))
  const text = name === undefined ? profile.endpoint_url : variable(env, name)
  if (text === undefined) return undefined
  const url = /^https?:\/\//.test(text) && URL.canParse(text) ? new URL(text) : null
  if (url !== null && url.href === `${url.origin}/`) return url.origin
  throw new RangeError(
    `${name ?? "the profile's endpoint_url"} must be http(s)://HOST[:PORT], without a bucket or credentials`,
  )
}
