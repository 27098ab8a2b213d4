// Serves the static files: htmx from its package, and our stylesheet, script and icon. Each is read
// and compressed once. Its URL contains its checksum, so browsers may cache it indefinitely.
//
// Pages are not compressed: they hold the CSRF secret beside text that others control, so the
// compressed length would leak the secret (BREACH).

import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'

export type AssetUrls = {
  readonly style: string
  readonly script: string
  /** htmx together with its extension for server-sent events. */
  readonly htmx: string
  readonly icon: string
}

type Asset = { readonly type: string; readonly plain: Buffer; readonly zipped: Buffer }

const SCRIPT = 'text/javascript; charset=utf-8'
const SCRIPTS = [
  'time-zone.js',
  'dashboard.js',
  'busy.js',
  'status.js',
  'sizes.js',
  'key-forms.js',
  'changes.js',
  'picture.js',
]
const HTMX = ['dist/htmx.min.js', 'dist/ext/hx-sse.min.js']
/** Styles that all pages share. They come first, so that the styles of a page can override them. */
const SHARED_STYLES = ['base.css', 'frame.css', 'tables.css', 'forms.css', 'groups.css']

export class Assets {
  readonly urls: AssetUrls
  private readonly byPath = new Map<string, Asset>()

  constructor() {
    const htmx = dirname(createRequire(import.meta.url).resolve('htmx.org/package.json'))
    const folder = assetFolder()
    this.urls = {
      style: this.add('dashboard.css', styleFiles(folder), 'text/css; charset=utf-8'),
      script: this.add(
        'dashboard.js',
        SCRIPTS.map(name => join(folder, name)),
        SCRIPT,
      ),
      // htmx and its extension are served as one file: htmx scans the page as soon as its script
      // has run, so an extension loaded later would miss the scan.
      htmx: this.add(
        'htmx.js',
        HTMX.map(path => join(htmx, path)),
        SCRIPT,
      ),
      icon: this.add('icon.svg', join(folder, 'icon.svg'), 'image/svg+xml'),
    }
  }

  /** The response for an asset's path; null if there is no such asset. */
  response(path: string, acceptEncoding: string): Response | null {
    const asset = this.byPath.get(path)
    if (asset === undefined) return null
    const isZipped = /\bgzip\b/.test(acceptEncoding)
    const headers = {
      'content-type': asset.type,
      'cache-control': 'public, max-age=31536000, immutable',
      vary: 'accept-encoding',
      ...(isZipped ? { 'content-encoding': 'gzip' } : {}),
    }
    return new Response(new Uint8Array(isZipped ? asset.zipped : asset.plain), { headers })
  }

  private add(name: string, files: string | readonly string[], type: string): string {
    const texts = [files].flat().map(file => readFileSync(file, 'utf8'))
    const plain = Buffer.from(texts.join('\n').replace(/^\/\/# sourceMappingURL=.*$/gm, ''))
    const checksum = createHash('sha256').update(plain).digest('hex').slice(0, 12)
    const path = `/assets/${checksum}/${name}`
    this.byPath.set(path, { type, plain, zipped: gzipSync(plain) })
    return path
  }
}

/** The files of styles/, which are served as one stylesheet. */
function styleFiles(assets: string): readonly string[] {
  const folder = join(assets, 'styles')
  const names = readdirSync(folder).filter(name => name.endsWith('.css'))
  return [...new Set([...SHARED_STYLES, ...names.sort()])].map(name => join(folder, name))
}

/** The compiler does not copy assets, so a build in dist/ reads them from the source tree. */
function assetFolder(): string {
  const here = dirname(fileURLToPath(import.meta.url))
  const beside = join(here, 'assets')
  return existsSync(beside) ? beside : join(here, '../../dashboard/assets')
}
