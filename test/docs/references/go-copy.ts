// The Go module in one file, in docs/examples/go, where programs written against 0.4.0 take it from.
// It cannot be a link, which npm does not pack, and Go has no way to forward a module.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const MODULE = join(import.meta.dirname, '../../../ops/clients/go')
const HEAD = /^.*?^package shardglass\n\nimport \(\n(.*?)^\)\n/ms

const read = (name: string): string => readFileSync(join(MODULE, name), 'utf8')

/** Path in the project → content. */
export function goCopy(): readonly (readonly [string, string])[] {
  const names = readdirSync(MODULE).filter(name => /(?<!_test)\.go$/.test(name))
  const sources = names.sort().map(read)
  const imports = new Set(sources.flatMap(source => HEAD.exec(source)?.[1]?.match(/.+\n/g) ?? []))
  const text = [
    '// Code generated from ops/clients/go by `npm run references`. DO NOT EDIT.\n\n',
    `package shardglass\n\nimport (\n${[...imports].sort().join('')})\n`,
    ...sources.map(source => source.replace(HEAD, '')),
  ]
  return [
    ['docs/examples/go/go.mod', read('go.mod')],
    ['docs/examples/go/shardglass.go', text.join('')],
  ]
}
