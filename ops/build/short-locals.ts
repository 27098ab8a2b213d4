// A build step that only affects size: parameters and local variables get one-letter names.
// esbuild's `minifyIdentifiers` also renames functions, which stack traces and profiles show, and
// its `keepNames` adds a call to the creation of every closure.
//
// Within an outermost function, every occurrence of a name gets the same unused letter, or none
// does. So shadowing stays as it is, and no reference has to be matched with its declaration.

import { type AnyNode, type Identifier, parse } from 'acorn'
import { fullAncestor } from 'acorn-walk'

type Occurrence = {
  readonly node: Identifier
  /** The nodes around it, innermost first. */
  readonly parents: readonly AnyNode[]
}
type Edit = { readonly node: Identifier; readonly text: string }

const LETTERS = [...'etnrsoialcudpfmhgybvwkxjqzETNRSOIALCUDPFMHGYBVWKXJQZ']
const FUNCTION = /Function/
const NAMED = /Function|^Class(?:Declaration|Expression)$/
const BLOCK = /^(?:Block|For|ForIn|ForOf)Statement$/

/** Rewrites a JavaScript module that has no direct `eval`, without changing its line numbers. */
export function withShortLocals(code: string): string {
  const edits = occurrencesByFunction(code).flatMap(renamed)
  edits.sort((one, other) => one.node.start - other.node.start)
  let result = ''
  let from = 0
  for (const { node, text } of edits) {
    result += code.slice(from, node.start) + text
    from = node.end
  }
  return result + code.slice(from)
}

/** For each outermost function, name → occurrences. Property names and labels are not visited. */
function occurrencesByFunction(code: string): readonly Map<string, Occurrence[]>[] {
  const functions = new Map<AnyNode, Map<string, Occurrence[]>>()
  fullAncestor(parse(code, { ecmaVersion: 'latest', sourceType: 'module' }), (node, _, path) => {
    if (node.type !== 'Identifier') return
    const outermost = path.find(({ type }) => FUNCTION.test(type))
    if (outermost === undefined) return
    const names = functions.get(outermost) ?? new Map<string, Occurrence[]>()
    const occurrences = names.get(node.name) ?? []
    occurrences.push({ node, parents: path.slice(0, -1).reverse() })
    functions.set(outermost, names.set(node.name, occurrences))
  })
  return [...functions.values()]
}

function renamed(names: ReadonlyMap<string, readonly Occurrence[]>): readonly Edit[] {
  const unused = LETTERS.filter(letter => !names.has(letter))
  return [...names.values()].filter(isRenamable).flatMap((occurrences, index) => {
    const letter = unused[index]
    if (letter === undefined) return []
    return occurrences.map(one => ({
      node: one.node,
      text: isShorthand(one) ? `${one.node.name}: ${letter}` : letter,
    }))
  })
}

/** False if any occurrence may refer to something outside the outermost function. */
function isRenamable(occurrences: readonly Occurrence[]): boolean {
  const scopes = new Set(occurrences.map(declaredScope))
  return occurrences.every(one => !namesFunction(one) && one.parents.some(node => scopes.has(node)))
}

/** The node throughout which a declaration is visible. Null for a reference, and when in doubt. */
function declaredScope({ node, parents }: Occurrence): AnyNode | null {
  let child: AnyNode = node
  for (const [depth, parent] of parents.entries()) {
    if ('params' in parent) return parent.params.some(one => one === child) ? parent : null
    if (parent.type === 'CatchClause') return parent
    if (parent.type === 'VariableDeclarator') {
      const block = parents[depth + 2]
      return parent.id === child && block !== undefined && BLOCK.test(block.type) ? block : null
    }
    if (!isTarget(parent, child)) return null
    child = parent
  }
  return null
}

/** Whether `pattern` binds `child`, which is not so for a default value or a computed key. */
function isTarget(pattern: AnyNode, child: AnyNode): boolean {
  if (pattern.type === 'AssignmentPattern') return pattern.left === child
  if (pattern.type === 'ObjectPattern')
    return pattern.properties.some(one => ('value' in one ? one.value : one.argument) === child)
  return pattern.type === 'ArrayPattern' || pattern.type === 'RestElement'
}

function namesFunction({ node, parents: [parent] }: Occurrence): boolean {
  if (parent === undefined) return false
  if (parent.type === 'VariableDeclarator') return NAMED.test(parent.init?.type ?? '')
  return 'right' in parent ? NAMED.test(parent.right.type) : 'id' in parent && parent.id === node
}

function isShorthand({ node, parents }: Occurrence): boolean {
  const properties = parents.find(parent => 'properties' in parent)?.properties ?? []
  return properties.some(one => 'shorthand' in one && one.shorthand && one.start === node.start)
}
