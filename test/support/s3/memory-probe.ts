// Writes a backup of incompressible values, verifies it, and prints the peak memory in MiB.
// Arguments: the backup's path, and its size in MiB.

import { randomBytes } from 'node:crypto'
import { BackupWriter } from '../../../ops/procedures/backup/file-writer.ts'
import { openSnapshot } from '../../../ops/procedures/backup/snapshot.ts'
import { cutAt, ORIGIN, put } from '../backup-files.ts'

const [path, size] = process.argv.slice(2)
const value = randomBytes(256 * 1024)
const writer = await BackupWriter.toFile(path, ORIGIN)
for (let index = 0; index < 4 * Number(size); index++) await writer.write([put(`k${index}`, value)])
await writer.finish(cutAt(1000))
const { bytes } = await openSnapshot(path)
console.log(JSON.stringify({ stored: bytes >> 20, peak: process.resourceUsage().maxRSS >> 10 }))
