// Writes the image's files into a folder: a release, and the command `shardadmin`.
// Run by the Dockerfile, in a built checkout: node dist/ops/container/write-image-files.js FOLDER

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { install, writeTree } from '../build/release/tree.ts'

const [folder] = process.argv.slice(2)
if (folder === undefined) throw new Error('usage: write-image-files.js FOLDER')
process.umask(0o022)
writeTree(process.cwd(), folder)
install(join(folder, 'bin/shardadmin'), readFileSync('ops/container/shardadmin.sh'), 0o755)
