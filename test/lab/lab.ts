// `npm run lab -- NAME [ARGUMENT…]`: runs a benchmark or fault-injection tool of tools.ts.

import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { TOOLS } from './tools.ts'

const [name = '--help', ...args] = process.argv.slice(2)
const tool = Object.hasOwn(TOOLS, name) ? TOOLS[name] : undefined

function overview(): string {
  const rows = Object.entries(TOOLS).map(([one, [, summary]]) => `  ${one.padEnd(18)}${summary}`)
  return ['Usage: npm run lab -- NAME [--help]', '', ...rows].join('\n')
}

if (name === '--help') console.log(overview())
else if (tool === undefined) {
  console.error(`unknown tool "${name}"\n\n${overview()}`)
  process.exitCode = 2
} else {
  const [file, summary, usage] = tool
  if (usage !== undefined && args.includes('--help')) {
    console.log(`Usage: npm run lab -- ${name} ${usage}\n\n${summary}`)
  } else {
    // The tool takes over this process, so signals and exit codes need no forwarding.
    const path = resolve(import.meta.dirname, file)
    process.argv.splice(1, 2, path)
    await import(pathToFileURL(path).href)
  }
}
