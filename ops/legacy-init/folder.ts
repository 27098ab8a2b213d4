// A deployment's folder: admin/, and one folder per machine. Derived files follow the plan. A secret
// or a machine.json is written only if it is missing, or on request.

import { X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { RETIRED_SUFFIX } from '../../server/credentials/peer-tokens.ts'
import { readSecret } from '../../server/credentials/secrets.ts'
import { hashToken, newToken } from '../../server/http/gate/auth.ts'
import { Refusal } from '../../server/process/lifecycle.ts'
import { moveFile, replaceFile } from '../../server/storage/atomic-file.ts'
import { expiryMs } from '../../server/tls/certificates.ts'
import { FILES, type FirstStartFile, readJsonFile } from '../agent/folder.ts'
import { createCa, DAY_MS, issueCertificate } from '../provision/x509.ts'
import { adminFiles } from './admin-files.ts'
import { readBundle, readSigner } from './authority.ts'
import { isSupersededUnit, machineFile, SUPERVISOR_FILES } from './machine-files.ts'
import { groupUrls, type Machine, type ManagedPlan, machinesOf, PLAN, type Plan } from './plan.ts'
import { unmanagedFiles } from './unmanaged/processes.ts'

/** What to replace although it exists. */
export type Renewal = 'nothing' | 'certificates' | 'keys'

/** The machines that get a new machine.json. */
export type NewMachines = {
  /** The shardmasters' base URLs. */
  readonly seeds: readonly string[]
  /** By name; null for a machine that starts without orders. */
  readonly firstStarts: ReadonlyMap<string, FirstStartFile | null>
}

export type UpdateOptions = { readonly renewal?: Renewal; readonly newMachines?: NewMachines }

/** Path in the deployment's folder → content. */
export type Files = Readonly<Record<string, string>>

const CA_FILES = ['admin/ca.crt', 'admin/ca.key', 'admin/next-ca.key']
const TOKENS_FILE = 'admin/tokens.json'
const RETIRED_FILE = FILES.peerToken + RETIRED_SUFFIX
const PLAN_FILE = 'admin/cluster.json'
export const BACKUP_TOKEN_FILE = 'admin/backup/backup.token'
/** Prometheus's file keeps the name that it had before there was a monitor role. */
export const TOKENS = [
  { name: 'admin', role: 'admin', file: 'admin/admin.token' },
  { name: 'prometheus', role: 'monitor', file: 'admin/prometheus/reader.token' },
  { name: 'backup', role: 'backup', file: BACKUP_TOKEN_FILE },
] as const
const SECRET = /\.key$|\.token(\.retired)?$|tokens\.json$|\.env$/
const SERVED =
  '--out is a folder of shardglass secret, not of init: docs/operate/folders.md lists what takes the place of this command under shardglass serve'
const ENV =
  '# Settings for all processes of this machine, one per line.\nSHARDGLASS_LOG_LEVEL=info\n'

export class DeploymentFolder {
  readonly path: string
  readonly admin: string
  /** Existing files whose content was changed, relative to `path`. */
  readonly changed: string[] = []
  readonly warnings = new Set<string>()
  /** The plan's file as this command last read or wrote it. */
  private knownPlan: string | undefined

  constructor(path: string) {
    this.path = path
    this.admin = join(path, 'admin')
  }

  readPlan(): Plan {
    const file = join(this.path, PLAN_FILE)
    if (!existsSync(file) && existsSync(join(this.path, 'cluster.secret')))
      throw new Refusal(SERVED)
    if (!existsSync(file))
      throw new Refusal(`${file} does not exist: --out must be the folder that init wrote`)
    this.knownPlan = this.read(PLAN_FILE)
    return readJsonFile(file, PLAN)
  }

  refuseExisting(names: readonly string[]): void {
    if (names.includes('admin'))
      throw new Refusal('a machine cannot be called admin: use its full name')
    this.refuseTaken(names)
  }

  private refuseTaken(names: readonly string[]): void {
    const taken = names.map(name => join(this.path, name)).find(path => existsSync(path))
    if (taken === undefined) return
    throw new Refusal(`${taken} exists already and may hold secrets or data: nothing was written`)
  }

  /**
   * The peer token is always new, so that no machine of a former cluster with the same `secrets`
   * gets into this one.
   */
  create(plan: ManagedPlan, newMachines: NewMachines, secrets: Files): void {
    this.refuseTaken(['admin'])
    this.refuseExisting(plan.machines.map(({ name }) => name))
    this.createAdmin({ ...secrets, 'admin/peer.token': `${newToken()}\n` })
    this.update(plan, plan, { newMachines })
  }

  createAdmin(files: Files): void {
    this.refuseTaken(['admin'])
    mkdirSync(this.path, { recursive: true, mode: 0o700 })
    // Fails for the second of two concurrent runs.
    mkdirSync(this.admin, { mode: 0o700 })
    for (const [path, text] of Object.entries(files)) this.write(path, text)
  }

  /** The CA and the tokens that clients know. Refuses if the CA cannot sign. */
  clientSecrets(): Files {
    readSigner(this.admin)
    const paths = [...CA_FILES, TOKENS_FILE, ...TOKENS.map(({ file }) => file)]
    const existing = paths.filter(path => path === TOKENS_FILE || this.read(path) !== undefined)
    return Object.fromEntries(
      existing.map(path => [path, readFileSync(join(this.path, path), 'utf8')]),
    )
  }

  /** Everything is prepared before the first write, so a failure to sign changes nothing. */
  update(previous: Plan, plan: Plan, options: UpdateOptions = {}): void {
    const { renewal = 'nothing', newMachines } = options
    const planText = jsonText(PLAN.parse(plan))
    const credentials = machinesOf(plan).flatMap(one =>
      below(
        one.name,
        this.credentials(one, plan, renewal, newMachines?.firstStarts.has(one.name) === true),
      ),
    )
    const [before, after] = [derivedFiles(previous), derivedFiles(plan)]
    this.refuseIfOvertaken(planText, 'run this one again')
    for (const [path, text] of credentials) this.write(path, text)
    for (const job of ['prometheus', 'backup'])
      this.write(`admin/${job}/ca.crt`, readBundle(this.admin))
    if (plan.format === 2) this.writeMachineFiles(plan, newMachines)
    for (const [path, text] of after) this.writeDerived(path, text, before.get(path))
    // A conversion ends the units of single processes. A machine that is gone keeps its folder.
    if (previous.format !== plan.format) {
      for (const [path, text] of before) if (!after.has(path)) this.removeDerived(path, text)
    }
    this.refuseIfOvertaken(planText, 'delete any machine folder of this one, and run it again')
    this.write(PLAN_FILE, planText)
    this.knownPlan = planText
  }

  /** Replaces a file of the admin folder, and its copy in each machine's folder. */
  replaceShared(plan: Plan, name: string, text: string): void {
    for (const machine of machinesOf(plan)) this.write(join(machine.name, name), text)
    this.write(join('admin', name), text)
  }

  /** Writing the plan now would undo what another command has put into it. */
  private refuseIfOvertaken(planText: string, remedy: string): void {
    if ([this.knownPlan, planText].includes(this.read(PLAN_FILE))) return
    throw new Refusal(
      `another command has changed ${join(this.path, PLAN_FILE)} meanwhile: ${remedy}`,
    )
  }

  private writeMachineFiles(plan: ManagedPlan, newMachines: NewMachines | undefined): void {
    const seeds = newMachines?.seeds ?? groupUrls(plan, 0)
    for (const machine of plan.machines) {
      const path = join(machine.name, FILES.machine)
      const firstStart = newMachines?.firstStarts.get(machine.name)
      if (firstStart === undefined && this.read(path) !== undefined) continue
      if (firstStart) this.write(join(machine.name, FILES.firstStart), jsonText(firstStart))
      this.write(path, jsonText(machineFile(plan, machine, seeds)))
    }
  }

  private credentials(
    machine: Machine,
    { days, aliases }: Pick<Plan, 'days' | 'aliases'>,
    renewal: Renewal,
    isNew: boolean,
  ): Record<string, string> {
    const stored = (name: string): string | undefined => this.read(join(machine.name, name))
    const files: Record<string, string> = { 'tls/ca.crt': readBundle(this.admin) }
    if (stored('.env') === undefined) files['.env'] = ENV
    const retired = existsSync(join(this.admin, RETIRED_FILE)) ? [RETIRED_FILE] : []
    for (const name of ['peer.token', 'tokens.json', ...retired]) {
      if (stored(name) === undefined) files[name] = `${readSecret(join(this.admin, name))}\n`
    }
    const key = renewal === 'keys' ? undefined : stored('tls/node.key')
    if (renewal === 'nothing' && key !== undefined && stored('tls/node.crt')) return files
    // An admin folder that was rebuilt without the CA's key has no certificates of running machines.
    if (renewal === 'nothing' && !isNew && this.read('admin/ca.key') === undefined) return files
    const ca = readSigner(this.admin)
    const caEnd = expiryMs(new X509Certificate(ca.cert))
    if (caEnd < Date.now() + (days - 1) * DAY_MS) {
      const date = new Date(caEnd).toISOString()
      this.warnings.add(`the CA is valid only until ${date}: replace it with renew --ca add`)
    }
    // A CA is replaced to shut out the keys that it has certified, so the next one certifies none.
    const keptKey = isIssuedBy(stored('tls/node.crt'), ca.cert) ? key : undefined
    const issued = issueCertificate(ca, machine.host, { days, key: keptKey }, aliases)
    return { ...files, 'tls/node.key': issued.key, 'tls/node.crt': issued.cert }
  }

  /** An operator's edit stays until the plan changes that file, and is then kept as `.bak`. */
  private writeDerived(path: string, text: string, previous: string | undefined): void {
    const stored = this.read(path)
    if (text === stored) return
    if (stored !== undefined && isSupersededUnit(stored)) return this.write(path, text)
    if (stored !== undefined && text === previous) return this.offer(path, text)
    if (stored !== undefined && stored !== previous) {
      const file = join(this.path, path)
      replaceFile(`${file}.bak`, readFileSync(file), { mode: statSync(file).mode & 0o777 })
      this.warnings.add(
        `${file} was edited, or written by an earlier release: that version is now ${basename(file)}.bak`,
      )
    }
    this.write(path, text)
  }

  /** Writes `.new` beside a file that was edited, or is an earlier release's output, and warns once. */
  private offer(path: string, text: string): void {
    if (!path.startsWith('admin/') || this.read(`${path}.new`) === text) return
    const file = join(this.path, path)
    replaceFile(`${file}.new`, text, { mode: 0o644 })
    this.warnings.add(
      `${file} was edited, or written by an earlier release: compare it with ${basename(file)}.new`,
    )
  }

  /** Deletes a derived file that the plan no longer has. An edited one is kept as `.bak`. */
  private removeDerived(path: string, previous: string): void {
    const [stored, file] = [this.read(path), join(this.path, path)]
    if (stored === undefined) return
    if (stored === previous) return rmSync(file)
    moveFile(file, `${file}.bak`)
    this.warnings.add(`${file} was edited, and is no longer used: it is now ${basename(file)}.bak`)
  }

  read(path: string): string | undefined {
    const file = join(this.path, path)
    return existsSync(file) ? readFileSync(file, 'utf8') : undefined
  }

  /** `path` is relative to the deployment's folder. */
  write(path: string, text: string): void {
    const stored = this.read(path)
    if (stored === text) return
    if (stored !== undefined) this.changed.push(path)
    const file = join(this.path, path)
    mkdirSync(dirname(file), { recursive: true, mode: 0o755 })
    replaceFile(file, text, { isShared: true, ...(!SECRET.test(path) && { mode: 0o644 }) })
    rmSync(`${file}.new`, { force: true }) // an offer for the previous content
  }
}

export function newClientSecrets(): Files {
  const { cert, key } = createCa()
  const tokens = TOKENS.map(entry => ({ ...entry, token: newToken() }))
  const grants = tokens.map(({ name, role, token }) => ({ name, role, hash: hashToken(token) }))
  return {
    ...Object.fromEntries(tokens.map(({ file, token }) => [file, `${token}\n`])),
    'admin/ca.key': key,
    'admin/ca.crt': cert,
    [TOKENS_FILE]: jsonText(grants),
  }
}

/** Both are in PEM format. False for a missing or damaged certificate. */
function isIssuedBy(certificate: string | undefined, ca: string): boolean {
  try {
    return new X509Certificate(certificate ?? '').verify(new X509Certificate(ca).publicKey)
  } catch {
    return false
  }
}

function derivedFiles(plan: Plan): ReadonlyMap<string, string> {
  const machines =
    plan.format === 1
      ? plan.machines.flatMap(one => below(one.host, unmanagedFiles(plan, one)))
      : plan.machines.flatMap(({ name }) => below(name, SUPERVISOR_FILES))
  return new Map([...machines, ...below('admin', adminFiles(plan))])
}

export function jsonText(value: unknown): string {
  return `${JSON.stringify(value, null, 2)}\n`
}

function below(folder: string, files: Record<string, string>): (readonly [string, string])[] {
  return Object.entries(files).map(([path, text]) => [`${folder}/${path}`, text])
}
