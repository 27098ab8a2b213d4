// Renders the runbook's Markdown for its page.

import { readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Marked } from 'marked'
import { escapeText } from './views/html.ts'

const HERE = dirname(fileURLToPath(import.meta.url))
/** The package's root. This file runs either from dashboard/ or, compiled, from dist/dashboard/. */
const ROOT = resolve(HERE, import.meta.url.endsWith('.js') ? '../..' : '..')

const markdown = new Marked({
  renderer: {
    heading({ depth, text, tokens }) {
      const id = text.toLowerCase().replace(/[^a-z0-9]+/g, '-')
      const anchor = depth === 1 ? '' : ` id="${id}"`
      return `<h${depth}${anchor}>${this.parser.parseInline(tokens)}</h${depth}>`
    },
    // The dashboard does not serve the manual, so a link names its page.
    link({ href, tokens }) {
      const page = escapeText(href.replace(/^\.\.\//, ''))
      return `${this.parser.parseInline(tokens)} (<code>${page}</code>)`
    },
  },
  // Raw HTML and bare URLs stay text.
  tokenizer: { html: () => undefined, tag: () => undefined, url: () => undefined },
})

/** As HTML. */
export function readRunbook(): string {
  return htmlOf(readFileSync(join(ROOT, 'ops/RUNBOOK.md'), 'utf8'))
}

export function htmlOf(text: string): string {
  return markdown.parse(text, { async: false })
}
