// Writes a release as a folder that needs nothing installed. The archive, the Debian package and the
// image each hold this folder.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { version } from '../../../server/process/version.ts'
import { cycloneDx, licenseText } from './bill-of-materials.ts'
import { npmComponents } from './npm-components.ts'
import { runtimeFiles } from './runtime.ts'
import { dependencyFiles, packageFiles } from './shipped-files.ts'

export const COMMANDS = ['shardglass', 'shardctl']
export const BILL_OF_MATERIALS = 'sbom.cdx.json'
export const LICENSES = 'THIRD-PARTY-LICENSES.txt'

/**
 * Copies from `root`, a built checkout. Only bin/ and Node are executable: any other script would
 * look for a Node on the PATH.
 */
export function writeTree(root: string, tree: string): void {
  const runtime = runtimeFiles()
  const components = [...runtime.map(({ component }) => component), ...npmComponents(root)]
  for (const path of [...packageFiles(root), ...dependencyFiles(root)])
    install(join(tree, path), readFileSync(join(root, path)))
  for (const { source, path } of runtime) install(join(tree, path), readFileSync(source), 0o755)
  const launcher = readFileSync(join(root, 'ops/build/release/launcher.sh'))
  for (const name of COMMANDS) install(join(tree, 'bin', name), launcher, 0o755)
  install(join(tree, BILL_OF_MATERIALS), cycloneDx({ name: 'shardglass', version }, components))
  install(join(tree, LICENSES), licenseText(components))
}

/** Writes a file, whose mode does not depend on that of its source. */
export function install(path: string, content: string | Buffer, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, content, { mode })
}
