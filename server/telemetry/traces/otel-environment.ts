// Reads a collector's settings from OpenTelemetry's standard environment variables. An empty
// variable counts as unset, and an unknown value is ignored with a warning. The variables that the
// SDK reads itself (headers, timeout, compression, certificates) are only checked here.

import { validateHeaderName, validateHeaderValue } from 'node:http'

/** The encoding of requests to the collector. */
export type Encoding = 'json' | 'protobuf'
type Environment = Readonly<Record<string, string | undefined>>
type Warn = (text: string) => void

/** Whether `OTEL_SDK_DISABLED` turns off all trace export. */
export function isDisabled(env: Environment, warn: Warn): boolean {
  const value = read(env, 'OTEL_SDK_DISABLED')?.toLowerCase() ?? 'false'
  if (value !== 'true' && value !== 'false')
    warn('OTEL_SDK_DISABLED must be true or false: using false')
  return value === 'true'
}

/** The collector's encoding, or null if the environment configures no collector. */
export function collectorIn(env: Environment, warn: Warn): Encoding | null {
  const exporter = exporterIn(env, warn)
  if (exporter === 'none') return null
  const name = ['OTEL_EXPORTER_OTLP_TRACES_ENDPOINT', 'OTEL_EXPORTER_OTLP_ENDPOINT'].find(
    variable => read(env, variable) !== undefined,
  )
  // With an exporter but no endpoint, the specification's default endpoint applies.
  if (name === undefined && exporter === null) return null
  if (name !== undefined && !isAddress(read(env, name) ?? '')) {
    warn(`${name} must begin with http:// or https://: no collector gets traces`)
    return null
  }
  return encodingIn(env, warn)
}

/** Reads the list in `OTEL_TRACES_EXPORTER`. Returns null if it has no known name. */
function exporterIn(env: Environment, warn: Warn): 'otlp' | 'none' | null {
  const names = (read(env, 'OTEL_TRACES_EXPORTER') ?? '').toLowerCase().split(',')
  const wanted = names.map(name => name.trim()).filter(name => name !== '')
  const hasUnknown = wanted.some(name => name !== 'otlp' && name !== 'none')
  if (hasUnknown) warn('OTEL_TRACES_EXPORTER must be otlp or none: ignoring other names')
  if (wanted.includes('otlp')) return 'otlp'
  return wanted.includes('none') ? 'none' : null
}

function encodingIn(env: Environment, warn: Warn): Encoding {
  const name = 'OTEL_EXPORTER_OTLP_PROTOCOL'
  const wanted = read(env, 'OTEL_EXPORTER_OTLP_TRACES_PROTOCOL') ?? read(env, name)
  switch (wanted?.toLowerCase()) {
    case undefined:
    case 'http/protobuf':
      return 'protobuf'
    case 'http/json':
      return 'json'
    case 'grpc':
      warn(
        'gRPC is not supported: traces go over HTTP in protobuf, which collectors take on port 4318',
      )
      return 'protobuf'
    default:
      warn(`${name} must be http/protobuf or http/json: using http/protobuf`)
      return 'protobuf'
  }
}

/**
 * Warns about malformed entries of `OTEL_EXPORTER_OTLP_HEADERS` by position, since values are
 * secret.
 */
export function checkHeaders(env: Environment, warn: Warn): void {
  for (const name of ['OTEL_EXPORTER_OTLP_HEADERS', 'OTEL_EXPORTER_OTLP_TRACES_HEADERS']) {
    const entries = (read(env, name) ?? '').split(',').filter(entry => entry.trim() !== '')
    for (const [index, entry] of entries.entries()) {
      const isRight = /^[^=]*[^=\s][^=]*=\s*[^;\s][^;]*$/.test(entry) && isDecodable(entry)
      if (!isRight) warn(`${name}: entry ${index + 1} is not name=value with percent-encoding`)
    }
  }
}

function isDecodable(text: string): boolean {
  try {
    decodeURIComponent(text)
    return true
  } catch {
    return false
  }
}

/** Drops headers that HTTP does not allow, which would make every request fail. */
export function allowedHeaders(
  headers: Readonly<Record<string, string>>,
  warn: Warn,
): Readonly<Record<string, string>> {
  const isAllowed = ([name, value]: readonly [string, string]): boolean => {
    try {
      validateHeaderName(name)
      validateHeaderValue(name, value)
      return true
    } catch {
      warn('OTEL_EXPORTER_OTLP_HEADERS has a header that HTTP does not allow: ignoring it')
      return false
    }
  }
  return Object.fromEntries(Object.entries(headers).filter(isAllowed))
}

function isAddress(text: string): boolean {
  return URL.canParse(text) && /^https?:$/.test(new URL(text).protocol)
}

function read(env: Environment, name: string): string | undefined {
  const value = env[name]?.trim() ?? ''
  return value === '' ? undefined : value
}
