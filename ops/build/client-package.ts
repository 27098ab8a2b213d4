// Packs the client library alone, as `shardglass-client`, from a finished build:
// node dist/ops/build/client-package.js [FOLDER]. Prints the path of the tarball.

import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Command } from 'commander'
import { transform } from 'esbuild'

const DIST = resolve(import.meta.dirname, '../..')
const ROOT = dirname(DIST)
const LIBRARY = join(DIST, 'server/client/clerk.js')
/** A relative specifier without its extension, in an import, an export or an `import()` type. */
const SPECIFIER = /['"](\.\.?\/[^'"]+)\.[jt]s['"]/g

const README = `# shardglass-client

The client library of Shardglass, a sharded key/value store replicated by Paxos.

\`\`\`js
import { Clerk } from 'shardglass-client' // or require('shardglass-client')

const { SHARDGLASS_URL, SHARDGLASS_TOKEN } = process.env // as \`shardglass dev\` prints them
const clerk = new Clerk({ endpoints: [SHARDGLASS_URL], token: SHARDGLASS_TOKEN })
await clerk.put('greeting', 'hello')
await clerk.close()
\`\`\`

TypeScript programs also need \`@types/node\`. The manual is \`docs/develop/clerk.md\` in the package \`shardglass\`.
`

function manifest(): object {
  const {
    version,
    license,
    engines,
    private: isPrivate,
  } = JSON.parse(read(join(ROOT, 'package.json')))
  return {
    name: 'shardglass-client',
    description: 'The client library of the Shardglass key/value store',
    ...{ version, license, engines, private: isPrivate },
    ...{ type: 'commonjs', main: './client.js', types: './client.d.ts' },
    exports: {
      '.': {
        types: { import: './client.d.mts', default: './client.d.ts' },
        // For bundlers, whose ES module output cannot `require` Node's modules.
        module: './bundler.mjs',
        import: './client.mjs',
        default: './client.js',
      },
      './package.json': './package.json',
    },
  }
}

/**
 * Path in the package → content. The ES module re-exports the CommonJS one, so `instanceof
 * ShardglassError` holds in a program that loads both.
 */
async function packageFiles(): Promise<Readonly<Record<string, string>>> {
  const code = read(LIBRARY).replace(/^\/\/# sourceMappingURL=.*\n/m, '')
  const names = Object.keys(await import(pathToFileURL(LIBRARY).href)).join(', ')
  const commonJs = await transform(code, {
    format: 'cjs',
    platform: 'node',
    banner: "'use strict';",
  })
  const declarations = [...reachableDeclarations(LIBRARY.replace(/js$/, 'd.ts'))].map(file => [
    join('types', relative(join(DIST, 'server'), file)),
    read(file).replace(SPECIFIER, "'$1.js'"), // the compiler leaves `./name.ts`
  ])
  return {
    'package.json': `${JSON.stringify(manifest(), null, 2)}\n`,
    'README.md': README,
    LICENSE: read(join(ROOT, 'LICENSE')),
    'client.js': commonJs.code,
    'client.mjs': `import client from './client.js'\nexport const { ${names} } = client\n`,
    'bundler.mjs': code,
    'client.d.ts': `/// <reference types="node" />\nexport * from './types/client/clerk.js'\n`,
    'client.d.mts': `export * from './client.js'\n`,
    ...Object.fromEntries(declarations),
  }
}

function reachableDeclarations(entry: string): ReadonlySet<string> {
  const reached = new Set([entry])
  for (const file of reached) {
    for (const [, path] of read(file).matchAll(SPECIFIER))
      reached.add(resolve(dirname(file), `${path}.d.ts`))
  }
  return reached
}

function read(path: string): string {
  return readFileSync(path, 'utf8')
}

async function pack(folder: string): Promise<void> {
  // `npm run` starts in the package's root, and records where it was called.
  const destination = resolve(process.env.INIT_CWD ?? '.', folder)
  mkdirSync(destination, { recursive: true })
  const cwd = mkdtempSync(join(tmpdir(), 'shardglass-client-'))
  try {
    for (const [path, content] of Object.entries(await packageFiles())) {
      mkdirSync(dirname(join(cwd, path)), { recursive: true })
      writeFileSync(join(cwd, path), content)
    }
    const args = ['pack', cwd, '--loglevel=error', '--pack-destination', destination]
    console.log(join(destination, execFileSync('npm', args, { cwd, encoding: 'utf8' }).trim()))
  } finally {
    rmSync(cwd, { recursive: true, force: true })
  }
}

await new Command('npm run pack-client --')
  .argument('[folder]', 'where to write the tarball', '.')
  .action(pack)
  .parseAsync()
