// The folder of `shardglass secret`, and the steps that rotate the secret in it.
//
// The CA is replaced before the key: a machine sends its peer token to any holder of a trusted
// certificate, and a thief can issue those of the old CA.

import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { RETIRED_TOKENS_MAX } from '../../../server/credentials/peer-tokens.ts'
import { createOnce, readSecret } from '../../../server/credentials/secrets.ts'
import { hashToken, newToken } from '../../../server/http/gate/auth.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import { moveFile, replaceFile } from '../../../server/storage/atomic-file.ts'
import {
  bundleOf,
  type ClusterSecret,
  readClusterSecret,
  SCHEDULE,
  stepOf,
} from '../agent/served/cluster-secret.ts'
import { createCa } from '../provision/x509.ts'
import { heldAfter } from './rotation.ts'

type Key = ClusterSecret['keys'][0]

const NAMES = {
  secret: 'cluster.secret',
  token: 'admin.token',
  nextToken: 'next-admin.token',
  ca: 'ca.crt',
} as const

const NEW_KEY_STEP = 3

export class SecretFolder {
  private readonly path: string

  constructor(path: string) {
    this.path = path
  }

  at(file: keyof typeof NAMES): string {
    return join(this.path, NAMES[file])
  }

  read(): ClusterSecret {
    return readClusterSecret(this.at('secret'))
  }

  /** Refuses to replace any file. */
  create(): void {
    const refusal = (path: string): Refusal =>
      new Refusal(`${path} exists already: nothing was written`)
    const taken = [this.at('secret'), this.at('token'), this.at('ca')].find(one => existsSync(one))
    if (taken !== undefined) throw refusal(taken)
    mkdirSync(this.path, { recursive: true, mode: 0o700 })
    const token = newToken()
    // Only one of two concurrent runs gets past this line.
    if (createOnce(this.at('token'), () => token) !== token) throw refusal(this.at('token'))
    this.write({
      format: 1,
      revision: 0,
      cas: [createCa()],
      keys: [keyOf(token)],
      retiredSeeds: [],
    })
  }

  /** Writes the step that follows `secret`. */
  advance(secret: ClusterSecret): void {
    const next = { ...secret, revision: secret.revision + 1 }
    this.write({ ...next, ...this.changeAt(stepOf(next), secret) })
  }

  /** Finishes the last step after a crash, and replaces an unused admin token that was lost. */
  repeat(secret: ClusterSecret): void {
    const isLost = stepOf(secret) === NEW_KEY_STEP && !this.isNextToken(secret.keys[1])
    this.write({ ...secret, ...(isLost && this.changeAt(NEW_KEY_STEP, secret)) })
  }

  private changeAt(
    step: number,
    { cas, keys, retiredSeeds }: ClusterSecret,
  ): Partial<ClusterSecret> {
    const { ca, key } = SCHEDULE[step - 1] ?? {}
    if (key === 'switch' && !this.isNextToken(keys[1]))
      throw new Refusal(`${this.at('nextToken')} is missing or outdated: repeat --rotate 3`)
    const dropped = key === 'drop' ? keys.slice(1).map(({ seed }) => seed) : []
    return {
      ...(ca && { cas: heldAfter(ca, cas, createCa) }),
      ...(key && { keys: heldAfter(key, keys, () => this.createNextKey()) }),
      retiredSeeds: [...dropped, ...retiredSeeds].slice(0, RETIRED_TOKENS_MAX),
    }
  }

  private createNextKey(): Key {
    const token = newToken()
    replaceFile(this.at('nextToken'), `${token}\n`)
    return keyOf(token)
  }

  write(secret: ClusterSecret): void {
    replaceFile(this.at('secret'), `${JSON.stringify(secret)}\n`)
    replaceFile(this.at('ca'), bundleOf(secret), { mode: 0o644 })
    if (this.isNextToken(secret.keys[0])) moveFile(this.at('nextToken'), this.at('token'))
  }

  private isNextToken(key: Key | undefined): boolean {
    const path = this.at('nextToken')
    return existsSync(path) && hashToken(readSecret(path)) === key?.admin.hash
  }
}

/** The name is unique, since a revoked name stays revoked, even in a cluster restored from a backup. */
function keyOf(adminToken: string): Key {
  const name = `admin-${randomBytes(4).toString('hex')}`
  return { seed: newToken(), admin: { name, hash: hashToken(adminToken) } }
}
