// The preview of a configuration's undo, or the reason why it has none.

import { isResponding } from '../model/node-status.ts'
import { causeText } from '../model/observations.ts'
import { wholeParam } from '../model/params.ts'
import { undoOf } from '../model/undo.ts'
import { Missing, page } from '../page.ts'
import { visible } from '../views/html.ts'
import { Notice } from '../views/layout.tsx'
import { plainCause } from '../views/plain-words.ts'
import { PreviewView } from '../views/preview-view.tsx'
import { fetchConfigs } from './configs.tsx'
import { type PlanModel, planOf } from './reconfigure.tsx'

type UndoModel = PlanModel & { readonly num: number; readonly cause: string }

export const undoPage = page<UndoModel>({
  path: '/configs/{num}/undo',
  patterns: { num: '[0-9]+' },
  role: 'admin',
  section: 'configs',
  title: ({ num }) => `Undo configuration ${num}`,
  async load(context) {
    const num = wholeParam(context.params.num, 0, Number.MAX_SAFE_INTEGER)
    if (num === null) return new Missing(404, 'There is no such configuration.')
    // What a later configuration has moved must not be moved back.
    await context.services.reader.refresh()
    const { config: latest, nodes } = context.services.reader.view
    const [config, before = null] = await fetchConfigs(context, num === 0 ? [0] : [num, num - 1])
    if (config?.num !== num) return new Missing(404, `There is no configuration ${num}.`)
    if (latest === null) return new Missing(503, 'No shardmaster responds.')
    const isRunning = (url: string) => nodes.some(node => node.url === url && isResponding(node))
    const undo = undoOf({ before, config, latest, isRunning })
    const subject = { num, cause: causeText(config) }
    if (typeof undo === 'string') return { ...subject, preview: null, problem: undo }
    const { preview, problem } = await planOf(context, undo.change)
    const explanation = [...undo.notes, ...(preview?.explanation ?? [])]
    return { ...subject, problem, preview: preview && { ...preview, explanation } }
  },
  view: ({ num, cause, preview, problem }, context) =>
    preview === null ? (
      <>
        <h1>{`Configuration ${num} cannot be undone`}</h1>
        <Notice level="note">{visible(problem ?? '')}</Notice>
        <p>
          <a href={`/configs/${num}`}>{`Configuration ${num}`}</a>
          {`: ${visible(plainCause(cause))}. `}
          <a href="/reconfigure">Plan another change</a>
        </p>
      </>
    ) : (
      <PreviewView preview={preview} context={context} undone={num} />
    ),
})
