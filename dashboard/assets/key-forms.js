// Helps with the forms about keys, which also work without it.
;(() => {
  // The name of a new key follows that of its folder.
  const name = document.querySelector('.key-task input[autofocus]')
  name?.setSelectionRange(name.value.length, name.value.length)

  // Starts the next round of a long delete. Following any link stops it after that round.
  const form = document.querySelector('form[data-next-round]')
  // A page from the browser's history must not resume a delete that was stopped.
  const [visit] = performance.getEntriesByType('navigation')
  if (form === null || visit?.type !== 'navigate') return
  const button = form.querySelector('button')
  form.querySelector('a').focus()
  form.requestSubmit()
  button.disabled = true
  button.textContent = 'Deleting …'
})()
