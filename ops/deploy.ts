// The entry point of `shardglass serve`, `secret`, `adopt`, `refound` and `check-scale`.

import { describe, EXIT, Refusal } from '../server/process/lifecycle.ts'
import { guardOutput } from '../server/process/standard-output.ts'
import { isTransient } from '../server/process/transient.ts'
import { serve } from './machine/agent/served/serve.ts'
import { refound } from './machine/deploy/refound.ts'
import { checkScale } from './machine/deploy/scale-check.ts'
import { secret } from './machine/deploy/secret.ts'
import { adopt } from './migrations/admin-folder.ts'
import { adoptionOf } from './migrations/machine-folder.ts'

const COMMANDS = new Map(Object.entries({ secret, adopt, refound }))
const [name = '', ...argv] = process.argv.slice(2)

// An agent needs no guard against failed output: it only prints a log, and handles signals itself.
if (name !== 'serve') guardOutput(detail => console.error(`shardglass ${name}: ${detail}`))
try {
  const command = COMMANDS.get(name)
  if (name === 'serve') await serve(argv, adoptionOf)
  else if (name === 'check-scale') {
    const { code, text } = await checkScale(argv)
    console.log(text)
    process.exitCode = code
  } else if (command === undefined) throw new Refusal('there is no such command')
  else console.log((await command(argv)).join('\n'))
} catch (error) {
  console.error(`shardglass ${name}: ${describe(error)}`)
  const isRestarted = name === 'serve' && isTransient(error)
  process.exitCode = isRestarted ? EXIT.transient : EXIT.refused
}
