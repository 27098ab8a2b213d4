// A precedence graph of operations, with cycle detection.

type Edge = { readonly to: number; readonly why: string }
/** A step of a circle. */
export type Step<Node> = { readonly from: Node; readonly why: string }

export class Graph<Node extends object> {
  private readonly places = new Map<object, number>()
  private readonly nodes: (Node | null)[] = []
  private readonly edges: Edge[][] = []

  /** `why`: said between the two. */
  add(from: Node, to: Node, why: string): void {
    if (from !== to) this.connect(this.placeOf(from, from), this.placeOf(to, to), why)
  }

  /** Moments are no nodes: many come before one of them, and many after. */
  enter(from: Node, moment: object, why: string): void {
    this.connect(this.placeOf(from, from), this.placeOf(moment, null), why)
  }

  pass(moment: object, next: object): void {
    this.connect(this.placeOf(moment, null), this.placeOf(next, null), '')
  }

  leave(moment: object, to: Node): void {
    this.connect(this.placeOf(moment, null), this.placeOf(to, to), '')
  }

  private connect(from: number, to: number, why: string): void {
    this.edges[from]?.push({ to, why })
  }

  private placeOf(key: object, node: Node | null): number {
    const known = this.places.get(key)
    if (known !== undefined) return known
    const place = this.nodes.length
    this.places.set(key, place)
    this.nodes.push(node)
    this.edges.push([])
    return place
  }

  /** Among those that go through what is left when all is taken off that is in no circle; null: there is none. */
  shortestCircle(): readonly Step<Node>[] | null {
    const left = this.withoutEnds()
    let shortest: readonly Step<Node>[] | null = null
    for (const start of left) {
      if (this.nodes[start] === null) continue
      const circle = this.circleFrom(start, left)
      if (circle !== null && (shortest === null || circle.length < shortest.length)) {
        shortest = circle
      }
      if (shortest?.length === 2) break
    }
    return shortest
  }

  /** Takes off whoever nobody comes before, again and again: a circle never goes. */
  private withoutEnds(): ReadonlySet<number> {
    const before = new Int32Array(this.nodes.length)
    for (const edges of this.edges) for (const { to } of edges) before[to] = (before[to] ?? 0) + 1
    const left = new Set(this.nodes.keys())
    const ends = [...left].filter(place => before[place] === 0)
    for (let end = ends.pop(); end !== undefined; end = ends.pop()) {
      left.delete(end)
      for (const { to } of this.edges[end] ?? []) {
        before[to] = (before[to] ?? 0) - 1
        if (before[to] === 0) ends.push(to)
      }
    }
    return left
  }

  private circleFrom(start: number, left: ReadonlySet<number>): readonly Step<Node>[] | null {
    const cameFrom = new Map<number, { readonly from: number; readonly why: string }>()
    let border = [start]
    while (border.length > 0) {
      const next: number[] = []
      for (const from of border) {
        for (const { to, why } of this.edges[from] ?? []) {
          if (!left.has(to) || cameFrom.has(to)) continue
          cameFrom.set(to, { from, why })
          if (to === start) return this.stepsTo(start, cameFrom)
          next.push(to)
        }
      }
      border = next
    }
    return null
  }

  private stepsTo(
    start: number,
    cameFrom: ReadonlyMap<number, { readonly from: number; readonly why: string }>,
  ): readonly Step<Node>[] {
    const steps: Step<Node>[] = []
    let place = start
    do {
      const { from, why } = cameFrom.get(place) ?? { from: start, why: '' }
      const node = this.nodes[from]
      if (node != null) steps.unshift({ from: node, why })
      place = from
    } while (place !== start)
    return steps
  }
}
