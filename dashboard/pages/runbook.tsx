// The runbook, to which alerts and Grafana's panels link. The page makes no request to the cluster,
// so it is available during an outage.

import { page } from '../page.ts'
import { readRunbook } from '../runbook-text.ts'
import { markup } from '../views/html.ts'

export const runbook = page<string>({
  path: '/runbook',
  role: 'monitor',
  section: 'timeline',
  title: () => 'Runbook',
  load: async () => readRunbook(),
  view: html => <article class="prose">{markup(html)}</article>,
})
