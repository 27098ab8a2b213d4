// The age keys that commands are given: public ones (recipients) to encrypt to, and private ones
// (identities) to decrypt with. Both are checked before any work begins, and no message repeats a
// private key.

import { readFileSync } from 'node:fs'
import { isCode } from '../../../../server/credentials/secrets.ts'
import { givenPath } from '../../../../server/process/invocation.ts'
import { decodeText } from '../../../../server/process/text-file.ts'
import { AGE_SIGNATURE } from './envelope.ts'

export const RECIPIENTS_MAX = 100

const PRIVATE_KEY = /AGE-SECRET-KEY-|AGE-PLUGIN-|PRIVATE KEY-----/i
const KEY_OR_KEYS = /^(?:age1[a-z\d]*(?:[\s,]|$)|ssh-\w+ )/i
const POST_QUANTUM_KEY = /^age1(?:tag)?pq1/

/** A key as given. `where` names its origin in error messages. */
type Key = { readonly text: string; readonly where: string }

/**
 * Parses the values of `--encrypt-to`. Each is a key, a comma-separated list of keys, or a file
 * with one key per line. Throws a RangeError.
 */
export async function recipientsOf(values: readonly string[]): Promise<readonly string[]> {
  const recipients = new Set<string>()
  for (const key of values.flatMap(publicKeysIn)) recipients.add(await checkedRecipient(key))
  if (recipients.size <= RECIPIENTS_MAX) return [...recipients]
  throw new RangeError(`--encrypt-to takes at most ${RECIPIENTS_MAX} keys`)
}

/** Checks the keys that the backup at `path` names. Throws a RangeError. */
export function checkedRecipients(
  keys: readonly string[],
  path: string,
): Promise<readonly string[]> {
  return Promise.all(keys.map(text => checkedRecipient({ text, where: `a key in ${path}` })))
}

/** Each key opens a backup alone, so one classic key undoes the protection of post-quantum ones. */
export function mixedKeysWarning(recipients: readonly string[]): string | null {
  const classic = recipients.filter(key => !POST_QUANTUM_KEY.test(key))
  if (classic.length === 0 || classic.length === recipients.length) return null
  return `--encrypt-to mixes post-quantum and classic keys: the backup is not safe from a quantum computer while it is encrypted to ${classic[0]}`
}

/** Reads the private keys from files as `age-keygen` writes them. Throws a RangeError. */
export async function identitiesOf(paths: readonly string[]): Promise<readonly string[]> {
  if (paths.some(path => PRIVATE_KEY.test(path))) {
    throw new RangeError('--identity takes a file: other users can see a key on the command line')
  }
  const keys = paths.flatMap(path => keysInFile('--identity', path))
  return Promise.all(keys.map(checkedIdentity))
}

function publicKeysIn(value: string): readonly Key[] {
  const text = value.trim()
  const flag = '--encrypt-to'
  if (text === '') throw new RangeError(`${flag} is empty: give an age public key, or a file`)
  if (PRIVATE_KEY.test(text)) return [{ text, where: flag }]
  if (!KEY_OR_KEYS.test(text)) return keysInFile(flag, value)
  return (text.match(/[^\s,]+/g) ?? []).map(key => ({ text: key, where: `${flag} ${key}` }))
}

function keysInFile(flag: string, path: string): readonly Key[] {
  let text: string
  try {
    const bytes = readFileSync(givenPath(path))
    text = bytes.includes(AGE_SIGNATURE) ? AGE_SIGNATURE : decodeText(bytes, path)
  } catch (error) {
    const cause = error instanceof Error ? error.message : String(error)
    throw new RangeError(`${flag}: ${isCode(error, 'ENOENT') ? `${path} does not exist` : cause}`)
  }
  if (text === AGE_SIGNATURE || text.startsWith('-----BEGIN AGE')) {
    throw new RangeError(`${flag}: ${path} is encrypted: pass ${flag} <(age -d ${path})`)
  }
  const keys = text
    .split('\n')
    .map((line, index) => ({ text: line.trim(), where: `${flag}: line ${index + 1} of ${path}` }))
    .filter(key => key.text !== '' && !key.text.startsWith('#'))
  if (keys.length === 0) throw new RangeError(`${flag}: ${path} has no key`)
  return keys
}

async function checkedRecipient({ text, where }: Key): Promise<string> {
  if (PRIVATE_KEY.test(text)) {
    throw new RangeError(`${where} is a private key: give the public one, from age-keygen -y FILE`)
  }
  const encrypter = new (await import('age-encryption')).Encrypter()
  try {
    encrypter.addRecipient(text)
    await encrypter.encrypt('')
    return text
  } catch {
    throw new RangeError(`${where} is not a valid age public key (age1…)${unsupported(text)}`)
  }
}

async function checkedIdentity({ text, where }: Key): Promise<string> {
  if (text.startsWith('age1')) {
    throw new RangeError(`${where} is a public key: give the file that age-keygen wrote`)
  }
  const decrypter = new (await import('age-encryption')).Decrypter()
  try {
    decrypter.addIdentity(text)
    return text
  } catch {
    throw new RangeError(`${where} is not a valid age private key${unsupported(text)}`)
  }
}

function unsupported(key: string): string {
  const isOtherKind = /^(?:ssh-|-----BEGIN|AGE-PLUGIN-|age1[a-z]+1)/.test(key)
  return isOtherKind ? ': SSH keys and plugins are not supported; make a key with age-keygen' : ''
}
