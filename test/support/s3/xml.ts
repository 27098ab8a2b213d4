// Reads and writes the XML of the fake S3, in which no element contains its own kind.

const ENTITIES: Readonly<Record<string, string>> = {
  amp: '&',
  lt: '<',
  gt: '>',
  quot: '"',
  apos: "'",
}

/** The raw content of each element with this name. */
export function elementsIn(xml: string, name: string): readonly string[] {
  const element = new RegExp(`<${name}(?:\\s[^>]*)?>(.*?)</${name}>`, 'gs')
  return Array.from(xml.matchAll(element), ([, content = '']) => content)
}

/** The text of the first element with this name; empty if there is none. */
export function textIn(xml: string, name: string): string {
  const [content = ''] = elementsIn(xml, name)
  return content.replace(/&(#?)(\w+);/g, (entity, hash: string, code: string) =>
    hash ? String.fromCodePoint(Number(`0${code}`)) : (ENTITIES[code] ?? entity),
  )
}

export function textElement(name: string, text: string): string {
  return `<${name}>${text.replace(/[&<>]/g, mark => `&#${mark.charCodeAt(0)};`)}</${name}>`
}
