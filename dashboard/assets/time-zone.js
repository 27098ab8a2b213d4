// Tells the dashboard the browser's time zone, in a cookie (routes/preferences.ts). A page that was
// rendered before the dashboard knew it is loaded again, unless it is the result of a form.
;(() => {
  const NAME = 'shardglass_browser_zone'
  const stored = () => document.cookie.match(`(?:^|; )${NAME}=([^;]*)`)?.[1] ?? 'UTC'
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions()
  if (stored() === timeZone) return
  // biome-ignore lint/suspicious/noDocumentCookie: the Cookie Store API needs https
  document.cookie = `${NAME}=${timeZone}; Path=/; SameSite=Lax; Max-Age=31536000`
  // A browser that refuses the cookie would reload for ever.
  if (stored() === timeZone && document.querySelector('[data-reloadable]')) location.reload()
})()
