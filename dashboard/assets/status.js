// Keeps the cluster's status current in the header and in the tab's title, and marks the page as
// stale while the dashboard does not respond. It polls, because event streams pause in background
// tabs, and because a browser allows only six streams per host.
;(() => {
  const POLL_MS = 2000
  const TIMEOUT_MS = 5000
  /** A single lost request does not make the page stale. */
  const STALE_MS = 4000
  const link = document.getElementById('status')
  if (link === null) return
  const banner = document.getElementById('stale')
  const pageTitle = document.title.replace(/^.*? · /, '')
  let last = { word: link.textContent, at: Date.now() }

  const ageText = ms => {
    const seconds = Math.round(ms / 1000)
    if (seconds < 120) return `${seconds} s`
    return seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3600)} h`
  }
  const show = (status, word) => {
    if (link.textContent === word) return
    link.dataset.status = status
    link.textContent = word
    document.title = `${word} · ${pageTitle}`
    banner.hidden = status !== 'stale'
    document.body.classList.toggle('is-stale', status === 'stale')
  }
  const showStale = (word, cause) => {
    const age = Date.now() - last.at
    if (age < STALE_MS) return
    banner.textContent = `${cause} This page is out of date: the status was ${last.word} ${ageText(age)} ago.`
    show('stale', word)
  }
  const poll = async () => {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    const response = await fetch(`${link.href}status.json`, { signal }).catch(() => null)
    // A proxy may respond in place of the dashboard, with any body.
    const body = await response?.json().catch(() => null)
    if (response?.status === 401) showStale('Logged out', 'Your login has ended: reload to log in.')
    else if (body?.word === undefined) showStale('Offline', 'The dashboard does not respond.')
    else {
      last = { word: body.word, at: Date.now() }
      show(body.status, body.word)
    }
    setTimeout(poll, POLL_MS)
  }
  setTimeout(poll, POLL_MS)
})()
