// Brings the overview's picture (views/picture.tsx) to life: shards fly from group to group, the
// arrow keys walk over them, and one that is dropped on another group opens the plan of that move.
;(() => {
  const picture = document.getElementById('picture')
  if (picture === null) return
  const map = document.getElementById('p-map')
  const numberOf = shard => shard.id.split('-')[1]
  const rowOf = element => element.closest('li')

  function showFlights() {
    const FLIGHT_MS = 1100
    const STAGGER_MS = 40
    const FLIGHTS_MAX = 32
    const stillness = matchMedia('(prefers-reduced-motion: reduce)')
    /** Shard number → its row and box after the last update. */
    let places = new Map()
    const flying = new Set()
    const boxOf = element => {
      const { x, y, width, height } = element.getBoundingClientRect()
      const origin = picture.getBoundingClientRect()
      const translate = `${x - origin.x}px ${y - origin.y}px`
      return { translate, width: `${width}px`, height: `${height}px` }
    }
    const fly = async (target, from) => {
      const number = numberOf(target)
      if (stillness.matches || document.hidden) return
      if (flying.has(number) || flying.size >= FLIGHTS_MAX) return
      const flight = document.createElement('i')
      flight.className = `flight ${rowOf(target).className.match(/hue\d/)}`
      picture.append(flight)
      const frames = [
        { ...from, opacity: 0 },
        { ...from, opacity: 1, offset: 0.1, easing: 'ease-in-out' },
        { ...boxOf(target), opacity: 1, offset: 0.85 },
        { ...boxOf(target), opacity: 0 },
      ]
      const timing = { duration: FLIGHT_MS, delay: STAGGER_MS * flying.size }
      flying.add(number)
      await flight.animate(frames, timing).finished.catch(() => null)
      flight.remove()
      flying.delete(number)
      flyCopy(document.getElementById(`arriving-${number}`))
    }
    // A shard flies again and again for as long as its data is copied.
    const flyCopy = target => {
      if (!target?.dataset.source) return
      const source =
        document.getElementById(`shard-${numberOf(target)}`) ??
        document.querySelector(`#group-${target.dataset.source} .fold`)
      if (source !== null) fly(target, boxOf(source))
    }
    const update = () => {
      const before = places
      const shards = [...map.querySelectorAll('.shard:not(.arriving)')]
      places = new Map(shards.map(one => [one.id, { row: rowOf(one).id, box: boxOf(one) }]))
      // A small shard moves between two updates, and flies once.
      for (const shard of shards) {
        const { row, box } = before.get(shard.id) ?? {}
        if (row !== undefined && row !== rowOf(shard).id) fly(shard, box)
      }
      for (const target of map.querySelectorAll('[data-source]')) flyCopy(target)
    }
    const changes = { subtree: true, childList: true, attributeFilter: ['class', 'data-source'] }
    new MutationObserver(update).observe(map, changes)
    new ResizeObserver(update).observe(picture)
    document.addEventListener('visibilitychange', update)
  }

  function walkByArrows() {
    map.addEventListener('keydown', event => {
      const { target, key, altKey, metaKey, defaultPrevented } = event
      if (!target.matches('.shard') || altKey || metaKey || defaultPrevented) return
      const shards = [...rowOf(target).querySelectorAll('.shard')]
      const firsts = [...map.querySelectorAll('.shard:first-child')]
      const next = {
        ArrowLeft: shards[shards.indexOf(target) - 1],
        ArrowRight: shards[shards.indexOf(target) + 1],
        ArrowUp: firsts[firsts.indexOf(shards[0]) - 1],
        ArrowDown: firsts[firsts.indexOf(shards[0]) + 1],
        Home: shards[0],
        End: shards.at(-1),
      }[key]
      if (next === undefined) return
      event.preventDefault()
      next.focus()
    })
  }

  function allowMoves(dialog) {
    const help = document.getElementById('picture-help')
    const usualHelp = help.textContent
    const form = dialog.querySelector('form')
    /** The shard that is picked up, and the row that it would be dropped on. */
    let held = null
    let aim = null
    const destinations = () =>
      [...map.querySelectorAll('[data-gid]')].filter(row => !row.contains(held))
    // Live updates leave attributes that begin with `data-drag` alone (views/layout.tsx).
    const hold = (shard, row) => {
      held?.removeAttribute('data-drag')
      aim?.removeAttribute('data-drag')
      held = shard
      aim = row
      held?.setAttribute('data-drag', 'held')
      aim?.setAttribute('data-drag', 'aim')
      help.textContent =
        aim === null
          ? usualHelp
          : `Shard ${numberOf(held)} to group ${aim.dataset.gid}? Arrows choose, Enter previews, Escape cancels.`
    }
    const drop = () => {
      form.elements.op.value = 'move'
      form.elements.shard.value = numberOf(held)
      form.elements.gid.value = aim.dataset.gid
      hold(null, null)
      dialog.querySelector('.plan').replaceChildren()
      dialog.showModal()
      form.requestSubmit()
    }
    const step = by => {
      const rows = destinations()
      hold(held, rows.at((rows.indexOf(aim) + by) % rows.length) ?? null)
      aim?.scrollIntoView({ block: 'nearest' })
    }
    const pickUp = shard => {
      hold(shard, null)
      step(1)
      if (aim !== null) return
      hold(null, null)
      help.textContent = 'There is no other group to move it to.'
    }

    map.addEventListener('keydown', event => {
      const { target, key } = event
      const by = { ArrowDown: 1, ArrowRight: 1, ArrowUp: -1, ArrowLeft: -1 }[key]
      if (aim === null && key === ' ' && target.matches('.shard')) pickUp(target)
      else if (aim === null) return
      else if (by !== undefined) step(by)
      else if (key === 'Enter' || key === ' ') drop()
      else if (key === 'Escape') hold(null, null)
      else return
      event.preventDefault()
    })
    map.addEventListener('focusout', ({ target }) => {
      if (target === held) hold(null, null)
    })
    map.addEventListener('dragstart', ({ target }) => {
      if (target.matches?.('.shard')) hold(target, null)
    })
    const onOver = event => {
      if (held === null) return
      const row = destinations().find(one => one.contains(event.target)) ?? null
      if (row !== aim) hold(held, row)
      if (row !== null) event.preventDefault()
    }
    for (const name of ['dragenter', 'dragover']) document.addEventListener(name, onOver)
    map.addEventListener('drop', event => {
      if (aim === null) return
      event.preventDefault()
      drop()
    })
    document.addEventListener('dragend', () => hold(null, null))
    dialog.querySelector('button').addEventListener('click', () => dialog.close())
    // The picture itself shows the progress of an applied move.
    dialog.addEventListener('htmx:before:response', event => {
      if (event.detail.ctx.response.headers.get('shardglass-part') !== 'change') return
      event.preventDefault()
      dialog.close()
    })
  }

  const dialog = document.getElementById('move-dialog')
  showFlights()
  // First, so that the arrows of a held shard choose its destination.
  if (dialog !== null) allowMoves(dialog)
  walkByArrows()
})()
