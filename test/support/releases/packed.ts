// Folders as small files of test data: `tar`, and Brotli around it. The holes of sparse files stay holes.

import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'

const TAR_BYTES_MAX = 256 * 1024 * 1024
/** The best compression of more than this would take minutes. */
const BEST_BYTES_MAX = 32 * 1024 * 1024
/** The same files make the same bytes, whoever packs them and when. */
const SAME = ['--sort=name', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner']

/** Packs files and folders, named as they are seen from `folder`. Needs GNU tar. */
export function pack(file: string, folder: string, names: readonly string[]): void {
  const words = [
    '-S',
    '--hole-detection=raw',
    '--warning=no-file-ignored',
    ...SAME,
    '-C',
    folder,
    '-cf',
    '-',
    ...names,
  ]
  const tar = execFileSync('tar', words, { maxBuffer: TAR_BYTES_MAX })
  const params = {
    [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS,
    [constants.BROTLI_PARAM_QUALITY]: tar.length > BEST_BYTES_MAX ? 9 : 11,
  }
  writeFileSync(file, brotliCompressSync(tar, { params }))
}

export function unpack(file: string, folder: string): void {
  execFileSync('tar', ['-xf', '-', '-C', folder], {
    input: brotliDecompressSync(readFileSync(file)),
  })
}
