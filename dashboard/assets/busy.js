// Shows that a form's post is under way, and ignores the second click of a double click. The
// dashboard acts once on a repeated post (routes/submissions.ts), but that click may land on the
// next page, on another form.
;(() => {
  const DOWNLOAD_POLL_MS = 250
  const isPost = form => form?.method === 'post'
  const idOf = form => form.elements.namedItem('formId')
  const endBusy = () => {
    for (const button of document.querySelectorAll('button[aria-busy]')) button.ariaBusy = null
  }
  const renewId = form => {
    idOf(form).value += '-'
  }

  document.addEventListener(
    'click',
    event => {
      if (event.detail < 2 || !isPost(event.target.closest('button')?.form)) return
      event.preventDefault()
      event.stopPropagation()
    },
    { capture: true },
  )
  document.addEventListener('submit', ({ target: form, submitter }) => {
    if (!isPost(form) || submitter === null) return
    endBusy()
    submitter.ariaBusy = 'true'
    // A download leaves the page as it is, and announces itself by a cookie (routes/download.ts).
    const timer = setInterval(() => {
      if (document.cookie.split('; ').includes(`shardglass_download=${idOf(form).value}`)) {
        submitter.ariaBusy = null
        renewId(form)
      }
      if (submitter.ariaBusy === null || !submitter.isConnected) clearInterval(timer)
    }, DOWNLOAD_POLL_MS)
  })
  // The user has stopped the loading.
  window.navigation?.addEventListener('navigateerror', endBusy)
  // A form on a page that Back has restored is meant to act again.
  window.addEventListener('pageshow', ({ persisted }) => {
    if (!persisted) return
    endBusy()
    for (const form of [...document.forms].filter(isPost)) renewId(form)
  })
})()
