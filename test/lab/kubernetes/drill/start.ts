// The program in the sandbox: starts Kubernetes, installs the chart, and runs the chosen steps.
// Arguments: the folder of the tools, then the steps' names.

import { startKubernetes } from '../rig/kubernetes.ts'
import { run, timed } from '../rig/programs.ts'
import { Release } from './release.ts'
import { checkNothingWasKilled, install, STEPS } from './steps.ts'

async function drill(release: Release, steps: readonly string[]): Promise<void> {
  const application = await timed('install', () => install(release, steps.includes('certificate')))
  application.start()
  for (const name of steps) {
    await timed(name, async () => {
      await STEPS[name](release, application)
      if (name === steps.at(-1)) await application.stop()
      console.log(`  ${await application.check()}`)
      await checkNothingWasKilled(release)
    })
  }
}

const [tools, ...steps] = process.argv.slice(2)
await timed('kubernetes', () => startKubernetes(tools, ['pause', 'shardglass']))
const release = new Release()
try {
  await drill(release, steps)
  process.exit(0)
} catch (error) {
  console.error(error)
  console.error(await run('kubectl get pods,pvc').catch(String))
  console.error(await release.shardadmin('machine list').catch(String))
  process.exit(1)
}
