// Steps of the tests that install the whole package into an application's folder.

import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import * as assert from 'uvu/assert'
import { ROOT } from './cluster/child.ts'
import type { LocalStart } from './cluster/local.ts'

export function run(command: string, args: readonly string[], cwd: string, env = {}): string {
  return execFileSync(command, args, {
    cwd,
    env: { ...process.env, ...env },
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  })
}

/** Copies what a fresh clone would have, with uncommitted changes. */
export function copyTree(tree: string): void {
  const listed = ['ls-files', '--cached', '--others', '--exclude-standard', '-z']
  for (const file of run('git', listed, ROOT).split('\0')) {
    if (file === '' || !existsSync(join(ROOT, file))) continue
    mkdirSync(dirname(join(tree, file)), { recursive: true })
    cpSync(join(ROOT, file), join(tree, file))
  }
}

export function install(app: string, ...args: readonly string[]): void {
  mkdirSync(app)
  writeFileSync(join(app, 'package.json'), '{"type": "module", "private": true}')
  run('npm', ['install', '--no-audit', '--no-fund', '--prefer-offline', ...args], app)
}

/** Runs `shardglass start` in `local`'s folder `app`, uses it through the library and shardctl, and stops it. */
export async function assertStartServes(local: LocalStart): Promise<void> {
  const app = join(local.folder, 'app')
  const env = { ...local.env, SHARDGLASS_DATA: '' }
  try {
    await local.start([join(app, 'node_modules/.bin/shardglass'), 'start'], env, app)
    assert.ok(existsSync(join(app, 'data/kv1a/identity.json')))
    const program = `import { readFileSync } from 'node:fs'
    import { Clerk } from 'shardglass'
    const token = readFileSync('data/admin.token', 'utf8')
    const clerk = new Clerk({ shardmasters: [process.argv[2]], token: token.trim(), timeoutMs: 60000 })
    await clerk.put('greeting', 'hello')
    console.log((await clerk.get('greeting')).value.toString())
    await clerk.close()`
    writeFileSync(join(app, 'plain.js'), program)
    const [master] = local.layout.shardmasters
    assert.is(run('node', ['plain.js', master], app), 'hello\n')
    assert.is(
      run('node_modules/.bin/shardctl', ['--timeout', '60', 'get', 'greeting'], app, env),
      'hello',
    )
    await local.untilLoginLink()
    assert.match(readFileSync(join(app, 'data/dashboard/login.link'), 'utf8'), /login\?once=/)
  } finally {
    await local.starter.kill('SIGINT')
  }
  assert.is(local.starter.ended, 'code 0')
}
