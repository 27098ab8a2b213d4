// A deployment's folder: admin/, and one folder per machine. Derived files follow the plan; a secret
// is written only where there is none, or on request.

import { X509Certificate } from 'node:crypto'
import { chmodSync, copyFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import * as z from 'zod'
import { readSecret } from '../../server/credentials/secrets.ts'
import { hashToken, newToken } from '../../server/http/gate/auth.ts'
import { describe, Refusal } from '../../server/process/lifecycle.ts'
import { readTextFile } from '../../server/process/text-file.ts'
import { writeFileAtomically } from '../../server/storage/atomic-file.ts'
import { expiryMs } from '../../server/tls/certificates.ts'
import { adminFiles } from './admin-files.ts'
import { readBundle, readSigner } from './authority.ts'
import { createCa, DAY_MS, issueCertificate } from './openssl.ts'
import { PLAN, type Plan } from './plan.ts'
import { processesOf, supervisorFiles } from './processes.ts'

/** What to replace although it exists. */
export type Renewal = 'nothing' | 'certificates' | 'keys'

const PLAN_FILE = 'admin/cluster.json'
export const BACKUP_TOKEN_FILE = 'admin/backup/backup.token'
/** Prometheus's file keeps the name that it had before there was a monitor role. */
const TOKENS = [
  { name: 'admin', role: 'admin', file: 'admin/admin.token' },
  { name: 'prometheus', role: 'monitor', file: 'admin/prometheus/reader.token' },
  { name: 'backup', role: 'backup', file: BACKUP_TOKEN_FILE },
] as const
const SECRET = /\.key$|\.token$|tokens\.json$|\.env$/
const ENV =
  '# Settings for all processes of this machine, one per line.\nSHARDGLASS_LOG_LEVEL=info\n'

export class DeploymentFolder {
  readonly path: string
  readonly admin: string
  /** Existing files whose content was changed, relative to `path`. */
  readonly changed: string[] = []
  readonly warnings = new Set<string>()

  constructor(path: string) {
    this.path = path
    this.admin = join(path, 'admin')
  }

  readPlan(): Plan {
    const file = join(this.path, PLAN_FILE)
    if (!existsSync(file))
      throw new Refusal(`${file} does not exist: --out must be the folder that init wrote`)
    try {
      return PLAN.parse(JSON.parse(readTextFile(file)))
    } catch (error) {
      const cause = error instanceof z.ZodError ? z.prettifyError(error) : describe(error)
      throw new Refusal(`cannot read ${file}: ${cause.replace(/\s+/g, ' ')}`)
    }
  }

  refuseExisting(names: readonly string[]): void {
    const taken = names.map(name => join(this.path, name)).find(path => existsSync(path))
    if (taken === undefined) return
    throw new Refusal(`${taken} exists already and may hold secrets or data: nothing was written`)
  }

  create(plan: Plan): void {
    this.refuseExisting(['admin', ...plan.machines.map(({ host }) => host)])
    const ca = createCa()
    mkdirSync(this.path, { recursive: true, mode: 0o700 })
    // Fails for the second of two concurrent runs.
    mkdirSync(this.admin, { mode: 0o700 })
    const tokens = TOKENS.map(({ file, ...grant }) => {
      const token = newToken()
      this.write(file, `${token}\n`)
      return { ...grant, hash: hashToken(token) }
    })
    this.write('admin/ca.key', ca.key)
    this.write('admin/ca.crt', ca.cert)
    this.write('admin/peer.token', `${newToken()}\n`)
    this.write('admin/tokens.json', `${JSON.stringify(tokens, null, 2)}\n`)
    this.update(plan, plan)
  }

  /** Everything is prepared before the first write, so a failure of openssl changes nothing. */
  update(previous: Plan, plan: Plan, renewal: Renewal = 'nothing'): void {
    const credentials = plan.machines.flatMap(({ host }) =>
      below(host, this.credentials(host, plan.days, renewal)),
    )
    const [before, after] = [derivedFiles(previous), derivedFiles(plan)]
    for (const [path, text] of credentials) this.write(path, text)
    for (const job of ['prometheus', 'backup'])
      this.write(`admin/${job}/ca.crt`, readBundle(this.admin))
    for (const [path, text] of after) this.writeDerived(path, text, before.get(path))
    this.write(PLAN_FILE, `${JSON.stringify(PLAN.parse(plan), null, 2)}\n`)
  }

  private credentials(host: string, days: number, renewal: Renewal): Record<string, string> {
    const stored = (name: string): string | undefined => this.read(join(host, name))
    const files: Record<string, string> = { 'tls/ca.crt': readBundle(this.admin) }
    if (stored('.env') === undefined) files['.env'] = ENV
    for (const name of ['peer.token', 'tokens.json']) {
      if (stored(name) === undefined) files[name] = `${readSecret(join(this.admin, name))}\n`
    }
    const key = renewal === 'keys' ? undefined : stored('tls/node.key')
    if (renewal === 'nothing' && key !== undefined && stored('tls/node.crt')) return files
    const ca = readSigner(this.admin)
    const caEnd = expiryMs(new X509Certificate(ca.cert))
    if (caEnd < Date.now() + (days - 1) * DAY_MS) {
      const date = new Date(caEnd).toISOString()
      this.warnings.add(`the CA is valid only until ${date}: replace it with renew --ca add`)
    }
    const issued = issueCertificate(ca, host, { days, key })
    return { ...files, 'tls/node.key': issued.key, 'tls/node.crt': issued.cert }
  }

  /** An operator's edit stays until the plan changes that file, and is then kept beside it. */
  private writeDerived(path: string, text: string, previous: string | undefined): void {
    const stored = this.read(path)
    if (text === stored) return
    if (stored !== undefined && text === previous) return this.offer(path, text)
    if (stored !== undefined && stored !== previous) {
      const file = join(this.path, path)
      copyFileSync(file, `${file}.bak`)
      this.warnings.add(
        `${file} was edited, or written by an earlier release: that version is now ${basename(file)}.bak`,
      )
    }
    this.write(path, text)
  }

  /** An edit cannot be told from an earlier release's output, such as outdated alert rules: say so once. */
  private offer(path: string, text: string): void {
    if (!path.startsWith('admin/') || this.read(`${path}.new`) === text) return
    const file = join(this.path, path)
    writeFileAtomically(dirname(file), `${basename(file)}.new`, text)
    chmodSync(`${file}.new`, 0o644)
    this.warnings.add(
      `${file} was edited, or written by an earlier release: compare it with ${basename(file)}.new`,
    )
  }

  private read(path: string): string | undefined {
    const file = join(this.path, path)
    return existsSync(file) ? readFileSync(file, 'utf8') : undefined
  }

  private write(path: string, text: string): void {
    const stored = this.read(path)
    if (stored === text) return
    if (stored !== undefined) this.changed.push(path)
    const file = join(this.path, path)
    mkdirSync(dirname(file), { recursive: true, mode: 0o755 })
    writeFileAtomically(dirname(file), basename(file), text)
    if (!SECRET.test(path)) chmodSync(file, 0o644)
  }
}

function derivedFiles(plan: Plan): ReadonlyMap<string, string> {
  const machines = plan.machines.flatMap(one =>
    below(one.host, supervisorFiles(processesOf(plan, one))),
  )
  return new Map([...machines, ...below('admin', adminFiles(plan))])
}

function below(folder: string, files: Record<string, string>): (readonly [string, string])[] {
  return Object.entries(files).map(([path, text]) => [`${folder}/${path}`, text])
}
