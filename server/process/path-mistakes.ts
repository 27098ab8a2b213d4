// Detects arguments that would be taken for a local path although the user means something else.

import { existsSync } from 'node:fs'
import { givenPath } from './invocation.ts'

/** Matches remote locations, such as s3://bucket, https://host/file or user@host:folder. */
const REMOTE = /^(?:[a-z][a-z\d+.-]*:\/\/|[\w.-]+@[\w.-]+:)/i
/**
 * Matches a leading ~ or $VARIABLE that no shell has expanded. That happens inside quotes, in a
 * settings file, and to a ~ after `--flag=`.
 */
const UNEXPANDED = /^~(?:\/|$)|^\$\{?\w/

/**
 * What the text should be instead, or null if it is a plausible path. An existing path always
 * passes.
 */
export function expectedPath(text: string): string | null {
  return REMOTE.test(text) && !existsSync(givenPath(text))
    ? 'a path on this machine'
    : expectedSpelling(text)
}

/** Like `expectedPath`, for callers that have their own advice on remote locations. */
export function expectedSpelling(text: string): string | null {
  if (text.trim() === '') return 'a path'
  return UNEXPANDED.test(text) && !existsSync(givenPath(text))
    ? 'a path with ~ and variables written out'
    : null
}
