// Fills in the sizes of the Keys page's folders after the page is shown, since they may take seconds.
// It copies them from the page behind the link "Show sizes", which also works without scripts.
;(async () => {
  const note = document.getElementById('sizes')
  const link = note?.querySelector('a')
  if (!link) return
  note.textContent = 'Measuring the folders …'
  const html = await fetch(link.href)
    .then(response => response.text())
    .catch(() => '')
  const sized = new DOMParser().parseFromString(html, 'text/html')
  const cellsOf = page => [...page.querySelectorAll('[data-size]')]
  const figures = new Map(cellsOf(sized).map(cell => [cell.dataset.size, cell.textContent]))
  for (const cell of cellsOf(document)) cell.textContent = figures.get(cell.dataset.size) ?? ''
  note.replaceChildren(sized.getElementById('sizes')?.textContent ?? link)
})()
