// The shell commands of the pages on deployment, for tests that run them.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './child.ts'

/** A stand-in that copies to `homes/HOST/`, below the working directory. */
export const SCP =
  'scp() { to=homes/$(echo "$3" | tr : /); mkdir -p "$(dirname "$to")"; cp "$1" "$2" "$to"; }'

/** The code blocks in one section of a page in docs/operate/. */
export function blocks(heading: string, { page = 'folders.md', language = 'sh' } = {}): string[] {
  const text = readFileSync(join(ROOT, 'docs/operate', page), 'utf8')
  const section = text.split('\n## ').find(one => one.startsWith(`${heading}\n`))
  const pattern = new RegExp(`\`\`\`${language}\\n(.*?)\\n\`\`\``, 'gs')
  return [...section.matchAll(pattern)].map(([, block]) => block)
}

/** What a systemd unit runs. */
export function commandOf(unit: string): string {
  return /^ExecStart=(.*)$/m.exec(readFileSync(unit, 'utf8'))[1]
}
