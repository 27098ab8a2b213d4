// The OpenTelemetry resource of a node: the attributes that identify it in all its spans.

import type { Attributes } from './span.ts'

export type Resource = {
  readonly cluster: string
  readonly kind: 'shardmaster' | 'shardkv'
  readonly name: string
  readonly gid: number
  readonly replica: number
  readonly version: string
}

/** Name of the instrumentation scope. */
export const SCOPE = 'shardglass'

export function resourceAttributes(resource: Resource): Attributes {
  return {
    'service.namespace': resource.cluster,
    'service.name': resource.kind,
    'service.version': resource.version,
    'service.instance.id': resource.name,
    'shardglass.group': resource.gid,
    'shardglass.replica': resource.replica,
  }
}
