// The steps from a recovery back to full strength. Only the start of a machine needs a shell.

import { EMPTIED, OTHER_FLAGS } from '../../ops/procedures/recovery/full-strength.ts'
import { groupName } from '../model/groups.ts'
import type { NextSteps } from '../model/next-steps.ts'
import { fleetPlanUrl, recoveryUrl } from '../model/remedies.ts'
import { plural } from './format.ts'
import { type Html, visible } from './html.ts'
import { Panel } from './layout.tsx'

export function NextStepsPanel({ steps }: { readonly steps: NextSteps | null }): Html {
  if (steps === null) return null
  const { gidsWithoutQuorum, lost, machinesMissing, toDecommission } = steps
  const button = (label: string, href: string): Html => (
    <a class="button" href={href}>
      {visible(`${label}…`)}
    </a>
  )
  return (
    <Panel title="Back to full strength" note="an admin's steps after a recovery">
      <ol class="next-steps">
        {gidsWithoutQuorum.length > 0 && (
          <li>
            {`Recover what still has no quorum: ${gidsWithoutQuorum.map(groupName).join(', ')}. `}
            {button('Recover', recoveryUrl('all'))}
          </li>
        )}
        {machinesMissing > 0 && (
          <li>
            {`Start at least ${plural(machinesMissing, 'new machine')}: too few run for all replicas of a group. ${OTHER_FLAGS}`}
            <pre>{visible(steps.serveCommand)}</pre>
          </li>
        )}
        {steps.needsShardmasters && (
          <li>
            Bring the shardmasters back to three. {button('Grow', fleetPlanUrl({ op: 'grow' }))}
          </li>
        )}
        {steps.isPaused && (
          <li>Resume the controller. {button('Resume', fleetPlanUrl({ op: 'resume' }))}</li>
        )}
        {toDecommission.map(name => (
          <li>
            {visible(`Decommission ${name}, which moves its replicas and locks it out. `)}
            {/* The shardmasters refuse it while the replicas have nowhere to go. */}
            {machinesMissing > 0 ? (
              <span class="dim">This waits for a new machine.</span>
            ) : (
              button(`Decommission ${name}`, fleetPlanUrl({ op: 'decommission', name }))
            )}
          </li>
        ))}
        <li>Wait until the controller has copied every group, and is at rest.</li>
      </ol>
      {lost.length > 0 && (
        <p class="dim">{visible(`Keep switched off: ${lost.join(', ')}. ${EMPTIED}`)}</p>
      )}
    </Panel>
  )
}
