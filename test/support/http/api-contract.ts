// Checks responses against openapi.json, from which users generate clients. Stricter than the document itself: a JSON
// member that it does not describe is an error too.

import * as assert from 'node:assert/strict'
import * as z from 'zod'
import type { ApiDocument } from '../../../server/http/routes/openapi.ts'

/** By the JSON of the schema: tests make many nodes with the same document. */
const compiled = new Map<string, z.ZodType>()

export class ApiContract {
  private readonly document: ApiDocument
  private readonly validators = new Map<object, z.ZodType>()

  constructor(document: ApiDocument) {
    this.document = document
  }

  /** `route`: the path as the document has it, such as `/v1/kv/{key}`. The body stays readable. */
  async check(method: string, route: string, response: Response): Promise<void> {
    const { status, headers } = response
    const where = `${method} ${route} ${status}`
    const { responses } = this.document.paths[route][method.toLowerCase()]
    const described = responses[status] ?? (status >= 400 ? responses.default : undefined)
    assert.ok(described, `${where}: openapi.json lacks this status`)
    if (response.body === null) return
    const [type] = (headers.get('content-type') ?? '').split(';')
    const media = described.content?.[type]
    assert.ok(media, `${where}: openapi.json lacks the content type ${type}`)
    if (!/[/+]json$/.test(type)) return
    const text = await response.clone().text()
    const { error } = this.validatorOf(media.schema).safeParse(JSON.parse(text))
    if (error)
      assert.fail(`${where} breaks openapi.json: ${z.prettifyError(error)}\n${text.slice(0, 999)}`)
  }

  validatorOf(schema: object): z.ZodType {
    if (!this.validators.has(schema)) {
      const text = JSON.stringify({ ...schema, $defs: this.document.components.schemas }, closed)
      const local = text.replaceAll('#/components/schemas/', '#/$defs/')
      if (!compiled.has(local)) compiled.set(local, z.fromJSONSchema(JSON.parse(local)))
      this.validators.set(schema, compiled.get(local))
    }
    return this.validators.get(schema)
  }
}

function closed(_name: string, schema) {
  const isOpen = schema?.type === 'object' && schema.additionalProperties === undefined
  return isOpen && schema.properties ? { ...schema, additionalProperties: false } : schema
}
