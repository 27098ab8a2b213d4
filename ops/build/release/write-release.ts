// `npm run dist`: writes the archive and the Debian package of a finished build, with their bill of
// materials, licences and checksums. The same commit, Node and tools give the same bytes.

import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { version } from '../../../server/process/version.ts'
import { writeDebianPackage } from './debian-package.ts'
import { BILL_OF_MATERIALS, LICENSES, writeTree } from './tree.ts'

const ROOT = resolve(import.meta.dirname, '../../../..')
const NAME = `shardglass-${version}-linux-${process.arch}`

function writeRelease(output: string): void {
  if (!existsSync('/etc/debian_version'))
    throw new Error('a release is built on Debian or Ubuntu, such as the image node:26')
  process.umask(0o022)
  process.env.SOURCE_DATE_EPOCH ||= sourceTime() // dpkg-deb reads it too
  mkdirSync(output, { recursive: true })
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'shardglass-release-'))
  const tree = join(scratch.path, NAME)
  writeTree(ROOT, tree)
  for (const name of [BILL_OF_MATERIALS, LICENSES])
    copyFileSync(join(tree, name), join(output, name))
  const archive = `${NAME}.tar.gz`
  writeArchive(scratch.path, join(output, archive))
  const debianPackage = writeDebianPackage({ root: ROOT, tree, output })
  const files = [archive, debianPackage, BILL_OF_MATERIALS, LICENSES]
  const sums = files.map(name => `${hash('sha256', readFileSync(join(output, name)))}  ${name}\n`)
  writeFileSync(join(output, 'SHA256SUMS'), sums.join(''))
  for (const name of [...files, 'SHA256SUMS']) console.log(join(output, name))
}

/** In seconds: the time of the commit, or in a source archive that of its files. */
function sourceTime(): string {
  const options = { cwd: ROOT, encoding: 'utf8' } as const
  return existsSync(join(ROOT, '.git'))
    ? execFileSync('git', ['log', '-1', '--format=%ct'], options).trim()
    : execFileSync('stat', ['--format=%Y', 'package.json'], options).trim()
}

/** With gzip, since a bare system can unpack nothing else. */
function writeArchive(parent: string, file: string): void {
  const order = ['--sort=name', `--mtime=@${process.env.SOURCE_DATE_EPOCH}`]
  const owner = ['--owner=0', '--group=0', '--numeric-owner']
  execFileSync('tar', [...order, ...owner, '-czf', file, '-C', parent, NAME])
}

const command = new Command('npm run dist --')
command
  .argument('[folder]', 'where to write the files (default: release/ in the clone)')
  .action((folder?: string) => {
    // `npm run` starts in the package's root, and records where it was called.
    const output = resolve(process.env.INIT_CWD ?? '.', folder ?? join(ROOT, 'release'))
    try {
      writeRelease(output)
    } catch (error) {
      command.error(`npm run dist: ${error instanceof Error ? error.message : error}`)
    }
  })
  .parse()
