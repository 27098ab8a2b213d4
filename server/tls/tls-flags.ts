// The TLS flags of every program that serves HTTP.

import { oneOf, path } from '../process/flag-values.ts'
import { flag, type OptionsOf, toggle } from '../process/flags.ts'
import { Refusal } from '../process/lifecycle.ts'

export const TLS_FLAGS = {
  tlsCert: flag(
    '<path>',
    'serve TLS with this certificate (PEM), and present it to peers',
    path.optional(),
  ),
  tlsKey: flag('<path>', 'private key of --tls-cert (PEM)', path.optional()),
  tlsCa: flag('<path>', "CAs that sign the cluster's certificates (PEM)", path.optional()),
  tlsMode: flag(
    '<kind>',
    'require, or allow to accept plain HTTP too during a migration (default: require)',
    oneOf(['require', 'allow']).optional(),
  ),
  allowHttp: toggle(
    'use learnt http:// addresses without TLS, though only https:// URLs are given',
  ),
}

export type TlsOptions = Partial<OptionsOf<typeof TLS_FLAGS>>

export function requiresTls({ tlsCert, tlsMode }: TlsOptions): boolean {
  return tlsCert !== undefined && tlsMode !== 'allow'
}

/** The scheme of the URL that a process advertises by default. */
export function schemeOf(options: TlsOptions): 'http' | 'https' {
  return requiresTls(options) ? 'https' : 'http'
}

/** Throws a Refusal if the flags do not fit together. */
export function checkTlsFlags(options: TlsOptions, isPeer: boolean): void {
  const { tlsCert, tlsKey, tlsCa, tlsMode } = options
  if (tlsCert === undefined) {
    if (tlsKey !== undefined) throw new Refusal('--tls-key needs --tls-cert')
    if (tlsMode !== undefined) throw new Refusal('--tls-mode needs --tls-cert')
  } else if (tlsKey === undefined) throw new Refusal('--tls-cert needs --tls-key')
  else if (isPeer && tlsCa === undefined) {
    throw new Refusal("--tls-cert needs --tls-ca, which verifies the peers' certificates")
  }
}
