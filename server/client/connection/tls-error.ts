// Turns OpenSSL's error codes into one sentence that names the cause.

/** The start of every TLS error message, on the client's side and on the server's. */
export const TLS_PREFIX = 'TLS: '
export const TLS_REQUIRED = `${TLS_PREFIX}this port accepts only TLS: use https://, not http://`

/** A connection failed because of TLS settings. The request was not run. */
export class TlsError extends Error {
  override readonly name = 'TlsError'
}

const UNTRUSTED =
  /^UNABLE_TO_(GET_ISSUER_CERT|VERIFY_LEAF)|SELF_SIGNED_CERT|^CERT_(SIGNATURE_FAILURE|UNTRUSTED)$/

/** Completes "the certificate …" for a verification error; null for any other code. */
export function certificateFault(code: string): string | null {
  if (UNTRUSTED.test(code)) return 'is not signed by a trusted CA'
  if (code === 'CERT_HAS_EXPIRED')
    return "has expired, or its CA has: renew it, or check this machine's clock"
  if (code === 'CERT_NOT_YET_VALID') return 'is not valid yet: check the clocks'
  if (code === 'INVALID_PURPOSE') return 'has the wrong extended key usage'
  return null
}

/** Whether an error, or one of its causes, is about a certificate from an unknown CA. */
export function isUntrusted(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  return UNTRUSTED.test((error as ConnectError).code ?? '') || isUntrusted(error.cause)
}

type ConnectError = Error & {
  readonly code?: string | undefined
  readonly host?: string
  readonly cert?: { readonly subjectaltname?: string }
}

/** A TlsError if TLS settings caused the error, otherwise the error itself. */
export function explainTls(error: ConnectError): Error {
  const text = causeOf(error)
  return text === null ? error : new TlsError(TLS_PREFIX + text, { cause: error })
}

function causeOf({ code = '', message, host, cert }: ConnectError): string | null {
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    return `the server's certificate is for ${cert?.subjectaltname ?? 'another name'}, not for ${host}`
  }
  if (/wrong.version.number|packet.length.too.long/i.test(message)) {
    return (
      'the server does not speak TLS on this port: start it with --tls-cert, or use http://. ' +
      "An http:// address from the cluster's configuration needs --allow-http, or the client's option allowHttp"
    )
  }
  const fault = certificateFault(code)
  const advice = UNTRUSTED.test(code) ? ": check --tls-ca, or the client's option ca" : ''
  return fault === null ? null : `the server's certificate ${fault}${advice}`
}
