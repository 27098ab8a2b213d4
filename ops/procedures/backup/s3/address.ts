// Parses s3://BUCKET/KEY. As in the AWS CLI, the key is taken literally, without percent-decoding.

export type Address = { readonly bucket: string; readonly key: string }

const SCHEME = 's3://'
const BUCKET_NAME = /^[a-z\d][a-z\d.-]{1,61}[a-z\d]$/
/** S3 allows 1,024 bytes. The rest is for the names of chains and their files. */
const KEY_BYTES_MAX = 900

export function isBucketUrl(path: string): boolean {
  return path.startsWith(SCHEME)
}

export function addressOf(url: string): Address {
  const [bucket = '', ...segments] = url.slice(SCHEME.length).split('/')
  return { bucket, key: segments.join('/') }
}

/** Returns the URL without a final slash. A refusal does not quote it, as it may hold a secret. */
export function checkedUrl(text: string): string {
  const url = text.replace(/\/$/, '')
  const mistake = mistakeIn(addressOf(url))
  if (mistake !== null) throw new RangeError(`expected s3://BUCKET/PATH: ${mistake}`)
  return url
}

function mistakeIn({ bucket, key }: Address): string | null {
  if (/[:@]|\.amazonaws\.com$/.test(bucket) || `${bucket}${key}`.includes('?')) {
    return 'the server, credentials and options go into variables, such as AWS_ENDPOINT_URL and AWS_ACCESS_KEY_ID'
  }
  if (!BUCKET_NAME.test(bucket)) {
    return "a bucket's name has 3 to 63 lowercase letters, digits, dots and hyphens"
  }
  if (key !== '' && /(?:^|\/)\.{0,2}(?:\/|$)|\p{Cc}|\\/u.test(key)) {
    return 'the path must not have an empty part, . or .., a backslash or a control character'
  }
  return Buffer.byteLength(key) > KEY_BYTES_MAX ? `the path is over ${KEY_BYTES_MAX} bytes` : null
}
