// The entry point of `shardglass serve`, `secret` and `refound` (docs/operate/deploy.md), and of
// `init` and its commands (docs/operate/folders.md).

import { describe, EXIT, Refusal } from '../server/process/lifecycle.ts'
import { guardOutput } from '../server/process/standard-output.ts'
import { isTransient } from '../server/process/transient.ts'
import { serve } from './agent/served/serve.ts'
import { refound } from './deploy/refound.ts'
import { checkScale } from './deploy/scale-check.ts'
import { secret } from './deploy/secret.ts'
import { add, refoundingSource, refresh, remove, replace } from './legacy-init/commands.ts'
import { convert } from './legacy-init/convert.ts'
import { evict } from './legacy-init/evict.ts'
import { init } from './legacy-init/init.ts'
import { rebuildAdmin } from './legacy-init/rebuild-admin.ts'
import { renew } from './legacy-init/renew.ts'
import { run } from './legacy-init/run.ts'
import { adopt } from './migrations/admin-folder.ts'
import { adoptionOf } from './migrations/machine-folder.ts'
import { exportLines } from './provision/machine-env.ts'

const COMMANDS = new Map(
  Object.entries({
    secret,
    adopt,
    init,
    add,
    replace,
    remove,
    refresh,
    convert,
    renew,
    evict,
    refound: (argv: readonly string[]) => refound(argv, refoundingSource),
    'rebuild-admin': rebuildAdmin,
  }),
)
const [name = '', ...argv] = process.argv.slice(2)

// An agent needs no guard against failed output: it only prints a log, and handles signals itself.
if (name !== 'run' && name !== 'serve')
  guardOutput(detail => console.error(`shardglass ${name}: ${detail}`))
try {
  const command = COMMANDS.get(name)
  if (name === 'run') process.exitCode = await run(argv)
  else if (name === 'serve') await serve(argv, adoptionOf)
  else if (name === 'env') console.log(exportLines(process.cwd()).join('\n'))
  else if (name === 'check-scale') {
    const { code, text } = await checkScale(argv)
    console.log(text)
    process.exitCode = code
  } else if (command === undefined) throw new Refusal('there is no such command')
  else console.log((await command(argv)).join('\n'))
} catch (error) {
  console.error(`shardglass ${name}: ${describe(error)}`)
  const isRestarted = ['run', 'serve', 'env'].includes(name) && isTransient(error)
  process.exitCode = isRestarted ? EXIT.transient : EXIT.refused
}
