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

/** Any process that writes spans. A dashboard belongs to no group. */
export type Author =
  Resource | (Pick<Resource, 'cluster' | 'name' | 'version'> & { readonly kind: 'dashboard' })

/** Name of the instrumentation scope. */
export const SCOPE = 'shardglass'

export function resourceAttributes(resource: Author): Attributes {
  return {
    'service.namespace': resource.cluster,
    'service.name': resource.kind,
    'service.version': resource.version,
    'service.instance.id': resource.name,
    ...(resource.kind !== 'dashboard' && {
      'shardglass.group': resource.gid,
      'shardglass.replica': resource.replica,
    }),
  }
}
