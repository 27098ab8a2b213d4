// Encrypts a login's token under its cookie, so that a copy of the login is useless without the
// browser that holds the cookie.

import { createCipheriv, createDecipheriv, createHmac, randomBytes } from 'node:crypto'

const CIPHER = 'aes-256-gcm'
const NONCE_BYTES = 12
const TAG_BYTES = 16

type Purpose = 'key' | 'csrf' | 'id' | 'state' | `${'nonce' | 'verifier'} ${string}`

/** 256 bits that reveal neither the cookie nor what is derived for another purpose. */
export function derive(cookie: string, purpose: Purpose): Buffer {
  return createHmac('sha256', cookie).update(`shardglass: login ${purpose}`).digest()
}

/** Returns the nonce, the encrypted text and its tag, in base64. */
export function seal(text: string, key: Buffer): string {
  const nonce = randomBytes(NONCE_BYTES)
  const cipher = createCipheriv(CIPHER, key, nonce)
  const parts = [nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]
  return Buffer.concat(parts).toString('base64')
}

/** Null if the text was sealed under another key, or has been changed. */
export function unseal(sealed: string, key: Buffer): Buffer | null {
  const bytes = Buffer.from(sealed, 'base64')
  try {
    const nonce = bytes.subarray(0, NONCE_BYTES)
    const cipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES })
    cipher.setAuthTag(bytes.subarray(-TAG_BYTES))
    return Buffer.concat([cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()])
  } catch {
    return null
  }
}
