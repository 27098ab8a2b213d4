// Registers one event listener per abort signal, however many calls share the signal. A batch would
// otherwise add a listener per operation: Node warns of a leak from the eleventh on, and each
// addition scans all earlier listeners.

type Shared = { readonly listeners: Set<() => void>; readonly dispatch: () => void }

const bySignal = new WeakMap<AbortSignal, Shared>()

/** Calls `listener` when the signal is aborted, unless the signal has been aborted already. */
export function addAbortListener(signal: AbortSignal, listener: () => void): void {
  const known = bySignal.get(signal)
  if (known !== undefined) return void known.listeners.add(listener)
  const listeners = new Set([listener])
  const dispatch = (): void => {
    for (const each of listeners) each()
  }
  bySignal.set(signal, { listeners, dispatch })
  signal.addEventListener('abort', dispatch, { once: true })
}

/** Removing the last listener also detaches the shared event listener from the signal. */
export function removeAbortListener(signal: AbortSignal, listener: () => void): void {
  const known = bySignal.get(signal)
  known?.listeners.delete(listener)
  if (known?.listeners.size !== 0) return
  bySignal.delete(signal)
  signal.removeEventListener('abort', known.dispatch)
}
