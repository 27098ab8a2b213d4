// What an earlier release wrote (test/releases/pack-data.ts), unpacked for a test.

import { existsSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Facts } from './kept-facts.ts'
import { unpack } from './packed.ts'
import { type Release, releaseFile } from './releases.ts'

/** The caller removes the folder. */
export function unpackData(release: Release) {
  const folder = mkdtempSync(join(tmpdir(), 'kept-'))
  unpack(releaseFile(release, 'data'), folder)
  return { folder, facts: JSON.parse(readFileSync(join(folder, 'facts.json'), 'utf8')) }
}

/**
 * Sessions, TTLs and history expire by the wall clock, so this process and its children run shortly
 * after the data was written.
 */
export async function setClock({ configs }: Facts): Promise<void> {
  const preload = new URL('./shifted-clock.mjs', import.meta.url)
  const { setNow } = await import(preload.href)
  process.env.NODE_OPTIONS = `--import=${preload}?ms=${setNow(configs[0].at + 600_000)}`
}

/** The lines of the dashboard's event files. */
export function recordedEvents(folder: string) {
  const history = join(folder, 'dashboard/history')
  return (existsSync(history) ? readdirSync(history) : [])
    .filter(name => name.startsWith('events-'))
    .flatMap(name => readFileSync(join(history, name), 'utf8').trim().split('\n'))
    .map(line => JSON.parse(line))
}
