// The three wordings of a cause of a request's delay.

export type Cause = {
  /** In a sentence on one request: "it waited for a change". */
  readonly clause: string
  /** On a phase of the request: "waiting for a change". */
  readonly label: string
  /** Above all requests that share it: "Waited for a change". */
  readonly title: string
}

/** Something other than the request is the subject. */
export function fact(clause: string, label = clause): Cause {
  return { clause, label, title: label.charAt(0).toUpperCase() + label.slice(1) }
}

/** A node is the subject. Its name keeps its case. */
export function ofNode(clause: string, title = clause): Cause {
  return { clause, label: clause, title }
}

export function itWas(what: string): Cause {
  return fact(`it was ${what}`, what)
}

export function itWaited(what: string): Cause {
  return { clause: `it waited ${what}`, label: `waiting ${what}`, title: `Waited ${what}` }
}
