// A one-time login link, for users who can read the cluster's folder anyway; `npm start` prints it.
// The link carries a random code, not a token. Using the code replaces the link with a new one.

import { mkdirSync, unlink } from 'node:fs'
import { dirname } from 'node:path'
import { isSystemError, readSecret } from '../../server/credentials/secrets.ts'
import { replaceFile } from '../../server/storage/atomic-file.ts'
import { isSameSecret, secret } from './session.ts'

export type LoginLinkOptions = {
  /** Base URL of the dashboard. */
  readonly url: string
  /** Where the link is written. */
  readonly file: string
  /** The file with the token that the link logs in with. */
  readonly tokenFile: string
  /** Called if the link cannot be written. */
  readonly onFailure?: (error: Error) => void
}

export class LoginLink {
  private readonly options: LoginLinkOptions
  private code = ''

  constructor(options: LoginLinkOptions) {
    this.options = options
    this.renew()
  }

  /** Exchanges the code for the token; null if the code is wrong or already used. */
  use(code: string): string | null {
    if (!isSameSecret(code, this.code)) return null
    this.renew()
    return readSecret(this.options.tokenFile)
  }

  private renew(): void {
    const { url, file } = this.options
    this.code = secret()
    try {
      mkdirSync(dirname(file), { recursive: true, mode: 0o700 })
      replaceFile(file, `${url}/login?once=${this.code}\n`, { isShared: true })
    } catch (error) {
      if (!isSystemError(error)) throw error
      this.options.onFailure?.(error)
      // The dashboard runs without a link, and users log in with a token. The old link is void.
      unlink(file, () => {})
    }
  }
}
