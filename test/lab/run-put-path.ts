// Which files of server/ a put runs through on its leader: those with a function that V8's coverage
// counts at least once for each two of 200 puts. The programs run unbundled for it.
// Run: npm run lab -- put-path

import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { inspect } from '../support/cluster/inspect.ts'
import { Shardglass } from './compare/shardglass.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const PUTS = 200

type Coverage = {
  readonly result: readonly {
    readonly url: string
    readonly functions: readonly {
      readonly functionName: string
      readonly ranges: readonly { readonly count: number }[]
    }[]
  }[]
}

/** A checkout whose programs consist of their modules. */
function unbundled(folder: string): string {
  for (const part of ['ops', 'package.json']) {
    cpSync(join(ROOT, part), join(folder, part), { recursive: true })
  }
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  const compiler = join(ROOT, 'node_modules/.bin/tsc')
  const target = ['-p', 'tsconfig.build.json', '--outDir', join(folder, 'dist')]
  execFileSync(compiler, target, { cwd: ROOT, stdio: 'inherit' })
  return folder
}

const folder = mkdtempSync(join(tmpdir(), 'put-path-'))
const root = unbundled(folder)
const system = await Shardglass.start({ folder, replicas: 3, shards: 64, env: {}, root })
try {
  const leader = await system.leader()
  const headers = { authorization: `Bearer ${system.token}` }
  const put = async (): Promise<void> => {
    const answer = await fetch(`${leader.url}/v1/kv/key`, { method: 'PUT', headers, body: 'value' })
    if (answer.status !== 204) throw new Error(`a put was answered with ${answer.status}`)
  }
  for (let count = 0; count < PUTS; count++) await put()
  const ask = await inspect(leader.pid)
  await ask('Profiler.enable')
  await ask('Profiler.startPreciseCoverage', { callCount: true, detailed: false })
  for (let count = 0; count < PUTS; count++) await put()
  const { result } = await ask<Coverage>('Profiler.takePreciseCoverage')
  const files = result.flatMap(({ url, functions }) => {
    const [, file] = url.split('/dist/server/')
    const run = functions.filter(({ ranges }) => (ranges[0]?.count ?? 0) >= PUTS / 2)
    return file === undefined || run.length === 0 ? [] : [`${file}: ${run.length}`]
  })
  console.log([...files].sort().join('\n'))
  console.log(`${files.length} files`)
} finally {
  await system.stop()
  rmSync(folder, { recursive: true, force: true })
}
process.exit(0) // the inspector's socket is still open
