// `npm run grafana`: regenerates the dashboards, rules and configurations. Their links lead to the
// admin dashboard at SHARDGLASS_PAGES.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { generatedFiles } from './machine/local/generated.ts'
import { DASHBOARD_URL, dashboardUrlIn } from './monitoring/generators/dashboard-url.ts'

const ROOT = resolve(fileURLToPath(import.meta.url), '../..')

for (const [path, text] of generatedFiles(dashboardUrlIn(process.env, DASHBOARD_URL))) {
  mkdirSync(dirname(join(ROOT, path)), { recursive: true })
  writeFileSync(join(ROOT, path), text)
  console.log(path)
}
