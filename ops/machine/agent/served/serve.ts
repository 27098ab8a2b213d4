// `shardglass serve`: makes a machine's folder from flags and the secret, waits for a cluster, and
// runs the agent there. No failed step is repeated: the exit stops a rollout at its first machine.

import { resolve } from 'node:path'
import { ActRecorder } from '../../../../server/http/acts/recorder.ts'
import { AcceptedTokens } from '../../../../server/http/tokens/accepted-tokens.ts'
import { memoryLimit } from '../../../../server/process/cgroup.ts'
import { FILES, type MachineFile } from '../folder.ts'
import { awaitCluster } from '../founding/await-cluster.ts'
import type { AgentRun, RunningAgent } from '../late-mount.ts'
import { listenAddress } from '../programs.ts'
import { checkAddress, loadTls, prepareData, runAgentProcess, startAgent } from '../start.ts'
import { type ClusterSecret, readClusterSecret } from './cluster-secret.ts'
import { blaming, DerivedCredentials } from './derived-credentials.ts'
import { beginMove, nameIn } from './move.ts'
import { findOwnAddress, joinPlaces, type OwnAddress } from './own-address.ts'
import type { SecretRecord } from './secret-record.ts'
import { secretRoute } from './secret-routes.ts'
import type { ServeOptions } from './serve-flags.ts'
import { takeSettings } from './settings.ts'
import { Volume } from './volume.ts'

type Prepared = {
  readonly self: OwnAddress & Pick<MachineFile, 'zone' | 'bind'>
  readonly volume: Volume
  readonly credentials: DerivedCredentials
}

/** The files that make a volume of a folder from an earlier release. Throws a Refusal. */
export type Adoption = (
  folder: string,
  options: ServeOptions & OwnAddress,
  secret: ClusterSecret,
) => Promise<Readonly<Record<string, string>>>

/** Runs until it is stopped, and then exits the process. */
export async function serve(argv: readonly string[], adoptionOf: Adoption): Promise<void> {
  const options = takeSettings(argv)
  await runAgentProcess(resolve(options.data), run => start(options, run, adoptionOf))
}

async function start(
  options: ServeOptions,
  run: AgentRun,
  adoptionOf: Adoption,
): Promise<RunningAgent> {
  const { self, volume, credentials } = await run.unlessStopped(prepare(options, run, adoptionOf))
  const { folder } = volume
  run.defer(credentials.follow(run, () => run.reload()))
  await loadTls(folder, self, run)
  const joinTokens = (): SecretRecord['joinTokens'] => credentials.record.joinTokens
  await run.unlessStopped(beginMove(volume, self, { joinTokens, log: run.log }))
  const tokens = new AcceptedTokens(volume.at(FILES.tokens), () => [], run)
  run.defer(() => tokens.stop())
  const acts = new ActRecorder(tokens)
  const membership = await run.unlessStopped(
    awaitCluster({
      ...{ self, lifecycle: run, auth: tokens.auth },
      data: volume.at(FILES.data),
      join: joinPlaces(options),
      joinTokens,
      secret: credentials,
      acts: { recorder: acts, name: self.name },
    }),
  )
  tokens.stop()
  const { cluster, shards, seeds, firstStart } = membership
  const machine: MachineFile = {
    format: 1,
    cluster,
    ...self,
    shards,
    isFilled: true,
    seeds: [...seeds],
  }
  await credentials.enter(machine)
  return await startAgent(run, {
    folder,
    machine,
    firstStart,
    acts,
    memoryMib: memoryLimit(),
    hasStaleCredentials: () => credentials.problem !== null,
    attach: async (agent, agentOptions) => {
      const attached = await membership.attach(agent, agentOptions)
      const routes = [...attached.routes, secretRoute(credentials)]
      return { routes, stop: () => attached.stop() }
    },
  })
}

/** Checks the settings against the machine, locks the volume, and writes the credentials. */
async function prepare(
  options: ServeOptions,
  run: AgentRun,
  adoptionOf: Adoption,
): Promise<Prepared> {
  const { zone, bind } = options
  const secret = await blaming('--secret-file', () => readClusterSecret(options.secretFile))
  const address = await findOwnAddress(options)
  const folder = resolve(options.data)
  const adopted = await adoptionOf(folder, { ...options, ...address }, secret)
  const volume = await blaming('--data', () => new Volume(folder))
  await blaming('--data', () => prepareData(volume.at(FILES.data), run))
  volume.makePrivate()
  const self = { ...address, name: nameIn(volume, address, options), zone, bind }
  await blaming(`${bind === null ? '--host' : '--bind'} or --base-port`, () =>
    checkAddress(listenAddress(self, 'agent')),
  )
  if (await volume.write(adopted)) run.log('info', 'adopted a folder from init', { folder })
  const credentials = new DerivedCredentials(volume, { ...options, host: self.host }, secret)
  await credentials.updateAtStart()
  return { self, volume, credentials }
}
