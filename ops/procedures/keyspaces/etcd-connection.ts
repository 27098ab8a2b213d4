// Calls an etcd cluster over gRPC. It logs in, tries the other members when one fails, and turns
// each failure into a message that names its cause. It only reads, so any call may be repeated.

import { isIP } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { checkServerIdentity, type PeerCertificate } from 'node:tls'
import {
  Client,
  type ClientDuplexStream,
  credentials,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import type { Descriptor, MessageOf, Sent } from '../../../server/etcd/wire/descriptor.ts'
import * as wire from '../../../server/etcd/wire/messages.ts'
import { decodeProtobuf, encodeProtobuf } from '../../../server/etcd/wire/protobuf.ts'
import { RestoreError } from '../restore/target.ts'
import { compacted, Denied, Setback, TooLarge } from './etcd-calls.ts'
import { connectionFault, type EtcdTls, hostOf, secureContextOf } from './etcd-probe.ts'

export type EtcdAccess = {
  /** Members of one cluster, each with a port. */
  readonly urls: readonly URL[]
  readonly tls: EtcdTls
  readonly user: { readonly name: string; readonly password: string } | null
  /** For each call, and for the retries after its first failure. */
  readonly timeoutMs: number
}

type Method<Request, Response> = readonly [string, Descriptor<Request>, Descriptor<Response>]
type Answer = { readonly header: MessageOf<typeof wire.HEADER> | null }

const WATCH = ['Watch/Watch', wire.WATCH_REQUEST, wire.WATCH_RESPONSE] as const
const LOGIN = ['Auth/Authenticate', wire.AUTHENTICATE_REQUEST, wire.AUTHENTICATE_RESPONSE] as const

const STATUS = ['Maintenance/Status', wire.EMPTY, wire.STATUS_RESPONSE] as const

const NO_QUORUM =
  'it has no leader, so its cluster lacks a quorum: repair that, or stop a member and give its member/snap/db to --from'
const RESPONSE_BYTES_MAX = 32 * 1024 * 1024
const RETRY_MS = 100
const PASSING: readonly status[] = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.CANCELLED]
/** etcd's texts, by which its clients tell errors apart. */
const STALE_LOGIN = /invalid auth token|revision of auth store is old|revision in header is old/
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/user name is empty/, 'give --user, or a --cert whose name is a user'],
  [/authentication failed/, 'check --user and its password'],
]

export class EtcdConnection {
  readonly timeoutMs: number
  private readonly access: EtcdAccess
  private readonly metadata = new Metadata()
  private client: Client
  /** Counts the changes of the member, and so selects the current one. */
  private turn = 0
  /** Null until etcd has responded. */
  private clusterId: bigint | null = null

  constructor(access: EtcdAccess) {
    this.access = access
    this.timeoutMs = access.timeoutMs
    this.client = clientOf(this.url, access.tls)
  }

  /** Rejects with a Setback, TooLarge or a RestoreError. */
  async call<Request, Response extends Answer>(
    method: Method<Request, Response>,
    request: Sent<Request>,
  ): Promise<Response> {
    let giveUpAt = Number.POSITIVE_INFINITY
    for (;;) {
      const { turn } = this
      try {
        await this.logIn()
        return this.checked(await this.attempt(method, request))
      } catch (error) {
        if (!isServiceError(error)) throw error
        giveUpAt = Math.min(giveUpAt, performance.now() + this.timeoutMs)
        // At the start each member gets one try, so that a wrong flag is reported at once.
        const isLast = this.clusterId === null && turn + 1 >= this.access.urls.length
        const mayRetry = !isLast && performance.now() < giveUpAt
        if (mayRetry && STALE_LOGIN.test(error.details)) this.metadata.remove('token')
        else if (!mayRetry || !PASSING.includes(error.code)) throw await this.explained(error)
        else if (turn === this.turn) this.nextMember()
        await sleep(RETRY_MS)
      }
    }
  }

  /** A member responds to this without a quorum. Null if it does not, or keeps it for root. */
  status(): Promise<MessageOf<typeof wire.STATUS_RESPONSE> | null> {
    return this.attempt(STATUS, {}).catch(() => null)
  }

  watch(): ClientDuplexStream<Sent<wire.WatchRequest>, wire.WatchResponse> {
    return this.client.makeBidiStreamRequest(...codecOf(WATCH), this.metadata.clone())
  }

  close(): void {
    this.client.close()
  }

  private get url(): URL {
    const { urls } = this.access
    return urls[this.turn % urls.length] as URL
  }

  private nextMember(): void {
    this.client.close()
    this.turn += 1
    this.client = clientOf(this.url, this.access.tls)
    this.metadata.remove('token')
  }

  /** Like etcdctl, it goes on without a token if etcd has no authentication. */
  private async logIn(): Promise<void> {
    const { user } = this.access
    if (user === null || this.metadata.get('token').length > 0) return
    try {
      this.metadata.set('token', (await this.attempt(LOGIN, user)).token)
    } catch (error) {
      if (!isServiceError(error) || !error.details.includes('is not enabled')) throw error
      this.metadata.set('token', '')
    }
  }

  private attempt<Request, Response>(
    method: Method<Request, Response>,
    request: Sent<Request>,
  ): Promise<Response> {
    const options = { deadline: Date.now() + this.timeoutMs }
    return new Promise((resolve, reject) => {
      const done = (error: ServiceError | null, response?: Response): void =>
        response === undefined ? reject(error) : resolve(response)
      this.client.makeUnaryRequest(...codecOf(method), request, this.metadata, options, done)
    })
  }

  private checked<Response extends Answer>(response: Response): Response {
    const id = response.header?.cluster_id ?? 0n
    this.clusterId ??= id
    if (id === this.clusterId) return response
    throw new RestoreError('conflict', `${this.url.origin} belongs to another etcd cluster`)
  }

  private async explained({ code, details }: ServiceError): Promise<Error> {
    const { url } = this
    if (details.includes('has been compacted')) return compacted()
    if (details.includes('future revision')) return new Setback("etcd's revision has gone back")
    if (code === status.RESOURCE_EXHAUSTED && details.includes('larger than max'))
      return new TooLarge(`a response of etcd is too large: ${details}`)
    const isEtcds = /^(etcdserver|auth|shardglass):/.test(details)
    const fault = isEtcds ? null : await connectionFault(url, this.access.tls, this.timeoutMs)
    const advice = ADVICE.find(([text]) => text.test(details))?.[1]
    const kind = PASSING.includes(code) ? 'unavailable' : 'conflict'
    const lacksQuorum =
      fault === null && kind === 'unavailable' && (await this.status())?.leader === 0n
    const cause = lacksQuorum
      ? NO_QUORUM
      : (fault ?? (advice === undefined ? details : `${details}; ${advice}`))
    const Failure = code === status.PERMISSION_DENIED ? Denied : RestoreError
    return new Failure(kind, `cannot read etcd at ${url.origin}: ${cause}`)
  }
}

function clientOf(url: URL, tls: EtcdTls): Client {
  const host = hostOf(url)
  const options = {
    'grpc.enable_channelz': 0,
    'grpc.enable_http_proxy': 0,
    'grpc.enable_retries': 0,
    'grpc.service_config_disable_resolution': 1,
    'grpc.use_local_subchannel_pool': 1,
    'grpc.max_receive_message_length': RESPONSE_BYTES_MAX,
    // The default of 64 KiB would take a round trip for each such part of a page.
    'grpc-node.flow_control_window': 4 * 1024 * 1024,
  }
  const isSecure = url.protocol === 'https:'
  const address = `${url.hostname}:${url.port || (isSecure ? 443 : 80)}`
  if (!isSecure) return new Client(`dns:${address}`, credentials.createInsecure(), options)
  const secure = credentials.createFromSecureContext(secureContextOf(tls), {
    rejectUnauthorized: tls.rejectUnauthorized,
    checkServerIdentity: (_: string, peer: PeerCertificate) => checkServerIdentity(host, peer),
  })
  // The library would send an IP address as the server's name, which Node warns of.
  const name = isIP(host) !== 0 && { 'grpc.ssl_target_name_override': 'etcd.invalid' }
  return new Client(`dns:${address}`, secure, { ...options, ...name })
}

function codecOf<Request, Response>([name, request, response]: Method<Request, Response>) {
  const encode = (message: Sent<Request>): Buffer => encodeProtobuf(request, message)
  const decode = (bytes: Buffer): Response => decodeProtobuf(response, bytes, wire.UNBOUNDED)
  return [`/etcdserverpb.${name}`, encode, decode] as const
}

function isServiceError(error: unknown): error is ServiceError {
  return error instanceof Error && 'details' in error && 'metadata' in error
}
