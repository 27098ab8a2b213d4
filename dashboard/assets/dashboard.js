// Shows the state of the live connection, and polls the page's live fragments while the event
// stream is silent. Also keeps the URL fragment across a login, and the keyboard focus when a
// previous/next control or a slider loads another page.
;(() => {
  const QUIET_MS = 8000
  const POLL_MS = 2000
  const startedAt = Date.now()
  let lastEventAt = 0
  let failedAt = 0
  const body = document.body
  const onEvent = () => {
    lastEventAt = Date.now()
    show()
  }
  const isLive = () => Date.now() - lastEventAt < QUIET_MS
  const show = () => {
    const pulse = document.getElementById('pulse')
    if (pulse === null) return
    const text = isLive() ? 'live' : failedAt > lastEventAt ? 'not connected' : 'polling'
    if (pulse.textContent === text) return
    pulse.textContent = text
    pulse.dataset.state = text
  }
  for (const name of ['htmx:sse:after:message', 'htmx:sse:after:connection'])
    body.addEventListener(name, onEvent)
  body.addEventListener('htmx:error', () => {
    failedAt = Date.now()
  })
  body.addEventListener('htmx:after:request', () => {
    failedAt = 0
  })
  // Ignore responses that come from a proxy instead of the dashboard, such as its login page.
  // The error of a live fragment is ignored too: the fragment stays, and the next poll retries.
  body.addEventListener('htmx:before:response', event => {
    const { headers } = event.detail.ctx.response
    const isStream = headers.get('content-type')?.startsWith('text/event-stream')
    if (isStream || headers.has('shardglass-part') || headers.has('hx-redirect')) return
    event.preventDefault()
    failedAt = Date.now()
  })
  // Browsers do not send the URL fragment, so add it to the target of the login's redirect.
  const target = document.querySelector('.login input[name=to]')
  if (target !== null) target.value += location.hash
  const signIn = document.querySelector('.login a.button')
  if (signIn !== null) signIn.href += encodeURIComponent(location.hash)
  // Restore the focus after a step control (previous, next, slider) has loaded another page.
  const FOCUS = 'shardglass-focus'
  const focused = sessionStorage.getItem(FOCUS)
  sessionStorage.removeItem(FOCUS)
  if (focused !== null) {
    const steps = document.querySelectorAll('[data-steps] :is(a, button, input[type=range])')
    const same = [...steps].find(({ id }) => id === focused)
    const known = same ?? document.querySelector('[data-steps] input[type=range]')
    known?.focus()
  }
  for (const name of ['submit', 'click']) {
    body.addEventListener(name, event => {
      const { id } = document.activeElement
      if (id !== '' && event.target.closest('[data-steps]') !== null)
        sessionStorage.setItem(FOCUS, id)
    })
  }
  // With scripts enabled, a slider submits its form once it is released, or moved by a key.
  body.addEventListener('change', event => {
    if (event.target.matches('input[data-submits]')) event.target.form.requestSubmit()
  })
  show()
  setInterval(() => {
    show()
    const isQuiet = !isLive() && Date.now() - startedAt > POLL_MS
    if (isQuiet && !document.hidden) htmx.trigger(body, 'poll')
  }, POLL_MS)
})()
