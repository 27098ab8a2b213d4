// A build step that only affects size. esbuild keeps the doc comments of class members, which the
// client library already has in its declarations.

import { type Comment, parse } from 'acorn'

/** Removes a JavaScript module's doc comments without changing its line numbers. */
export function withoutDocComments(code: string): string {
  const comments: Comment[] = []
  parse(code, { ecmaVersion: 'latest', sourceType: 'module', onComment: comments })
  let text = ''
  let from = 0
  for (const { type, value, start, end } of comments) {
    if (type !== 'Block' || !value.startsWith('*') || code[end] !== '\n') continue
    text += code.slice(from, start) + value.replace(/[^\n]/g, '')
    from = end
  }
  return text + code.slice(from)
}
