// Keeps a plan that is shown in place true to its form (views/change-editor.tsx). From the first
// keystroke until the new plan arrives, the old one cannot be applied.
;(() => {
  const changes = document.getElementById('changes')
  if (changes === null) return
  const NO_PLAN = 'The dashboard did not respond, so there is no plan. Try again.'
  const NO_RESULT =
    'The dashboard did not respond. The change may still take effect: check Configurations before you retry.'
  const planOf = element => element.closest('.change')?.querySelector('.plan') ?? null
  const isApplying = ({ request }) => request.method === 'POST'
  /** Plan → the request whose response it awaits. */
  const awaited = new Map()

  changes.addEventListener('input', ({ target }) => {
    const plan = planOf(target)
    if (plan === null || plan.contains(target)) return
    plan.inert = true
    awaited.get(plan)?.request.abort()
    awaited.delete(plan)
  })
  changes.addEventListener('htmx:before:request', ({ detail: { ctx } }) => {
    const plan = planOf(ctx.sourceElement)
    if (plan === null) return
    awaited.set(plan, ctx)
    plan.inert = true
    if (isApplying(ctx)) changes.inert = true
  })
  // The source of this event may have been replaced, so it need not pass `changes`.
  document.addEventListener('htmx:finally:request', ({ detail: { ctx } }) => {
    const [plan] = [...awaited].find(([, one]) => one === ctx) ?? []
    if (plan === undefined) return
    awaited.delete(plan)
    if (ctx.status !== 'swapped' && ctx.hx?.redirect === undefined) {
      const text = { textContent: isApplying(ctx) ? NO_RESULT : NO_PLAN }
      const problem = { className: 'problem', role: 'alert', ...text }
      plan.replaceChildren(Object.assign(document.createElement('p'), problem))
    }
    plan.inert = false
    if (isApplying(ctx)) changes.inert = false
    const result = plan.isConnected ? plan : changes.querySelector('h2')
    if (ctx.sourceEvent.type === 'submit') result.focus()
  })
})()
