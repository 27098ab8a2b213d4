// `npm run references`: regenerates the references of flags, metrics and error codes, and the
// copy of the Go module.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { referencePages } from './pages.ts'

for (const [path, text] of referencePages()) {
  writeFileSync(join(import.meta.dirname, '../../..', path), text)
  console.log(path)
}
