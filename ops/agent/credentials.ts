// The agent's routes for `shardglass renew` and `rebuild-admin`: an admin reads the machine's
// settings and trusted CAs, and replaces its TLS files. token-files.ts has those for its tokens.

import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import * as z from 'zod'
import { readRetiredTokens } from '../../server/credentials/peer-tokens.ts'
import { readSecret } from '../../server/credentials/secrets.ts'
import { readJson } from '../../server/http/gate/json.ts'
import { isProblem, problem } from '../../server/http/gate/problem.ts'
import { jsonResponse, type Route } from '../../server/http/route.ts'
import { describe } from '../../server/process/lifecycle.ts'
import { replaceFile, syncFolder } from '../../server/storage/atomic-file.ts'
import { toPem } from '../../server/tls/certificates.ts'
import { TlsContext } from '../../server/tls/tls-context.ts'
import { FILES, MACHINE_FILE, type MachineFile } from './folder.ts'
import type { StateFile } from './state-file.ts'
import { tokenFileRoutes } from './token-files.ts'

export const TLS_PATH = '/v1/agent/tls'
export const SETTINGS_PATH = '/v1/agent/settings'
/** Room for a bundle of some hundred CAs. */
const BODY_BYTES_MAX = 256 * 1024
/** Holds checked files on their way into `tls/`. A key and its certificate must change together. */
const PENDING = 'tls/pending'

/** In PEM format. Without `own`, the machine keeps its certificate. */
const TLS_UPDATE = z.strictObject({
  ca: z.string(),
  own: z.strictObject({ cert: z.string(), key: z.string() }).nullable(),
})
/** What the agent has loaded: its certificate in PEM format, and the fingerprints of its CAs. */
export const TLS_STATE = z.object({ cert: z.string(), trusted: z.array(z.string()) })
/** `peerToken` and `tokens` are the texts of those files. */
export const SETTINGS = z.object({
  machine: MACHINE_FILE,
  shardmasters: z.array(z.string()),
  peerToken: z.string(),
  tokens: z.string(),
  /** Absent before release 0.5.0, whose agents are the first that can replace tokens. */
  retiredPeerTokens: z.array(z.string()).optional(),
})

export type TlsUpdate = z.infer<typeof TLS_UPDATE>

type Options = {
  readonly folder: string
  readonly machine: MachineFile
  readonly tls: TlsContext
  readonly file: StateFile
}

export function credentialRoutes(options: Options, reloadChildren: () => void): readonly Route[] {
  const { folder, machine, tls, file } = options
  const state = () => {
    const { own, fingerprints } = tls.loaded
    return jsonResponse({ cert: toPem(own === null ? [] : [own]), trusted: fingerprints })
  }
  return [
    ...tokenFileRoutes(folder, reloadChildren),
    {
      method: 'GET',
      path: SETTINGS_PATH,
      role: 'admin',
      doc: { summary: "The machine's settings, peer token and tokens file" },
      handle: () => {
        const read = (path: string): string => readSecret(join(folder, path))
        const shardmasters = (file.state.assignment?.groups[0] ?? machine.seeds).filter(Boolean)
        return jsonResponse({
          machine,
          shardmasters,
          peerToken: read(FILES.peerToken),
          tokens: read(FILES.tokens),
          retiredPeerTokens: readRetiredTokens(join(folder, FILES.peerToken)),
        })
      },
    },
    {
      method: 'GET',
      path: TLS_PATH,
      role: 'monitor',
      doc: { summary: "The machine's certificate and the CAs that it trusts" },
      handle: state,
    },
    {
      method: 'PUT',
      path: TLS_PATH,
      role: 'admin',
      doc: { summary: "Replace the machine's TLS files" },
      handle: async exchange => {
        const update = await readJson(exchange, TLS_UPDATE, BODY_BYTES_MAX)
        if (isProblem(update)) return update
        try {
          await install(options, update)
        } catch (error) {
          return problem('conflict', describe(error))
        }
        await tls.reload()
        reloadChildren()
        return state()
      },
    },
  ]
}

/** Changes nothing unless the files work together, and for this host. */
async function install({ folder, machine }: Options, { ca, own }: TlsUpdate): Promise<void> {
  const staged = mkdtempSync(join(folder, `${PENDING}-`))
  try {
    const stage = (path: string, text: string | undefined): string => {
      if (text === undefined) return join(folder, path)
      replaceFile(join(staged, basename(path)), text)
      return join(staged, basename(path))
    }
    const files = {
      tlsCa: stage(FILES.tlsCa, ca),
      tlsCert: stage(FILES.tlsCert, own?.cert),
      tlsKey: stage(FILES.tlsKey, own?.key),
    }
    await TlsContext.open(files, { isPeer: true, host: machine.host })
    renameSync(staged, join(folder, PENDING))
    finishInstall(folder)
  } finally {
    rmSync(staged, { recursive: true, force: true })
  }
}

/** Moves checked files into place. Also runs at startup, in case a crash came in between. */
export function finishInstall(folder: string): void {
  const [pending, tls] = [join(folder, PENDING), join(folder, 'tls')]
  if (!existsSync(pending)) return
  syncFolder(tls)
  for (const name of readdirSync(pending)) renameSync(join(pending, name), join(tls, name))
  syncFolder(tls)
  rmSync(pending, { recursive: true })
}
