// Copies the npm package and its dependencies from a built checkout into a folder.
// Run by the Dockerfile, in the checkout: node dist/ops/container/write-image-files.js FOLDER

import { execFileSync } from 'node:child_process'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { dependencyFiles } from './image-files.ts'

type Packed = { readonly files: readonly { readonly path: string }[] }

function packageFiles(): readonly string[] {
  const pack = ['pack', '--dry-run', '--json', '--ignore-scripts', '--offline']
  const packed: Packed[] = Object.values(JSON.parse(execFileSync('npm', pack).toString()))
  return packed.flatMap(({ files }) => files.map(({ path }) => path))
}

const [folder] = process.argv.slice(2)
if (folder === undefined) throw new Error('usage: write-image-files.js FOLDER')
for (const path of [...packageFiles(), 'ops/container/shardadmin.sh', ...dependencyFiles('.')])
  cpSync(path, join(folder, path))
