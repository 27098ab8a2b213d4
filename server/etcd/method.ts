// How a method of etcd's protocol is declared, and how its call finds its keyspace.

import { assert } from '../base/assert.ts'
import type { CallContext } from '../client/keyspaces/keyspace-client.ts'
import type { Meter } from '../http/gate/meters.ts'
import { type Caller, type Grant, grantOf } from './access.ts'
import { ERRORS, EtcdError, ownError } from './errors.ts'
import type { FrontState } from './front-state.ts'
import type { KeyspaceMetrics } from './metrics.ts'
import { anyToken, type Check } from './permissions.ts'
import type { Scope } from './scope.ts'
import { WatcherRoom } from './shares/admission.ts'
import type { Claim } from './shares/claim.ts'
import type { Outlet, StreamHandler } from './stream.ts'
import type { Descriptor, Sent } from './wire/descriptor.ts'
import * as wire from './wire/messages.ts'

/** One call or stream of a client. */
export type Rpc = Caller & {
  readonly front: FrontState
  readonly context: CallContext
  readonly needsLeader: boolean
  /** Resolves once the response has left this process, or its client has gone. */
  readonly ended: () => Promise<void>
  /** The memory of a call, or what a stream keeps. */
  claim?: Claim
  /** The meters of the call's token and keyspace, once it runs. */
  meters?: readonly Meter[]
  /** What its credentials reached when it began to run. */
  admitted?: Grant
  /** The metrics of its keyspace, once that is known. */
  metrics?: KeyspaceMetrics
}

export type Method = {
  /** `/package.Service/Method`. */
  readonly path: string
  /** The last part of the path. */
  readonly op: string
  /** Below `/v3/`. */
  readonly jsonPaths: readonly string[]
  readonly request: Descriptor<unknown>
  readonly response: Descriptor<unknown>
} & (
  | {
      readonly type: 'unary'
      readonly isAllowed: Check<never>
      run(rpc: Rpc, request: never): Promise<object>
    }
  | { readonly type: 'stream'; open(rpc: Rpc, outlet: Outlet<object>): StreamHandler<never> }
)

/** `name` is `Service/Method` in etcd's main package, or `package.Service/Method`. */
function namesOf(name: string): Pick<Method, 'path' | 'op'> {
  const path = name.includes('.') ? `/${name}` : `/etcdserverpb.${name}`
  return { path, op: name.slice(name.indexOf('/') + 1) }
}

/** `isAllowed` decides for restricted tokens, so that no method can be added without a check. */
export function unary<Request, Response extends object>(
  name: string,
  jsonPaths: readonly string[],
  [request, response]: readonly [Descriptor<Request>, Descriptor<Response>],
  isAllowed: Check<NoInfer<Request>>,
  run: (rpc: Rpc, request: Request) => Promise<NoInfer<Sent<Response>>>,
): Method {
  return {
    type: 'unary',
    ...namesOf(name),
    jsonPaths,
    request,
    response,
    isAllowed,
    run,
  } as Method
}

export function stream<Request, Response extends object>(
  name: string,
  jsonPath: string,
  [request, response]: readonly [Descriptor<Request>, Descriptor<Response>],
  open: (rpc: Rpc, outlet: Outlet<Sent<Response>>) => StreamHandler<Request>,
): Method {
  return {
    type: 'stream',
    ...namesOf(name),
    jsonPaths: [jsonPath],
    request,
    response,
    open,
  } as Method
}

/** `methods` maps each name in gRPC to its path in the gateway. */
export function refused(
  service: string,
  methods: Record<string, string>,
  advice: string,
): Method[] {
  return Object.entries(methods).map(([name, jsonPath]) => {
    const error = ownError('unimplemented', `${name} is not supported: ${advice}`)
    return unary(
      `${service}/${name}`,
      [jsonPath],
      [wire.EMPTY, wire.HEADER_RESPONSE],
      anyToken,
      async () => {
        throw error
      },
    )
  })
}

/** Throws unless the caller has valid credentials. */
export function requiredGrant(rpc: Rpc): Grant {
  const found = grantOf(rpc.front.options.tokens, rpc)
  if (found === null) throw ERRORS.userEmpty
  rpc.grant = found
  return found
}

/** What the credentials reach, also in a call that needs none; null unless they are valid. */
export function presentedGrant(rpc: Rpc): Grant | null {
  if (rpc.grant !== undefined) return rpc.grant
  const caller = rpc.offered === undefined ? rpc : { ...rpc, password: rpc.offered }
  try {
    return grantOf(rpc.front.options.tokens, caller)
  } catch (error) {
    if (error instanceof EtcdError) return null
    throw error
  }
}

export function scopeOf(rpc: Rpc): Scope {
  const { front, context, claim } = rpc
  const granted = rpc.admitted ?? requiredGrant(rpc)
  rpc.grant = granted
  return { client: front.clientOf(granted), context, claim, rights: granted.rights }
}

export function watcherRoomOf({ claim, meters = [] }: Rpc): WatcherRoom {
  assert(claim !== undefined, 'a call or stream that runs has its claim')
  return new WatcherRoom(claim, meters)
}

export function scoped<Request, Response>(
  run: (scope: Scope, request: Request) => Promise<Response>,
): (rpc: Rpc, request: Request) => Promise<Response> {
  return (rpc, request) => run(scopeOf(rpc), request)
}
