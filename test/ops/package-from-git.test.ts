// The package installed from a git URL, with all install scripts: npm clones it, installs its tools
// and builds it. Without a prebuilt SQLite that takes minutes.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { suite } from 'uvu'
import { LocalStart } from '../support/cluster/local.ts'
import { assertStartServes, copyTree, install, run } from '../support/installed.ts'

const test = suite('package from git')
const local = await LocalStart.plan('app/data')
const { folder } = local
test.after(() => local.stop())

test('shardglass start serves', async () => {
  const [tree, app] = [join(folder, 'tree'), join(folder, 'app')]
  copyTree(tree)
  run('git', ['init'], tree)
  run('git', ['add', '.'], tree)
  run('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.org', 'commit', '-qm.'], tree)
  install(app, `git+${pathToFileURL(tree)}`)
  await assertStartServes(local)
})

test.run()
