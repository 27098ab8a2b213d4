// The package installed from a git URL, with all install scripts: npm clones it, installs its tools
// and builds it. Without a prebuilt SQLite that takes minutes.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { suite } from 'uvu'
import { assertStartServes, copyTree, install, run } from '../support/installed.ts'

const test = suite('package from git')
const folder = mkdtempSync(join(tmpdir(), 'package-from-git-'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

test('shardglass start serves', async () => {
  const [tree, app] = [join(folder, 'tree'), join(folder, 'app')]
  copyTree(tree)
  run('git', ['init'], tree)
  run('git', ['add', '.'], tree)
  run('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.org', 'commit', '-qm.'], tree)
  install(app, `git+${pathToFileURL(tree)}`)
  await assertStartServes(app)
})

test.run()
