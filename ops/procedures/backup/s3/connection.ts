// Single requests through the AWS SDK. Only a command that uses a bucket loads this module.

import { createHash } from 'node:crypto'
import * as sdk from '@aws-sdk/client-s3'
import { parseKnownFiles } from '@smithy/core/config'
import { addressOf } from './address.ts'
import { BucketError, errorOf, translated } from './bucket-error.ts'
import { Credentials, profileFilesOf } from './credentials.ts'
import { endpointOf, type Profile, type Server, serverOf, variable } from './endpoint.ts'
import { Transport } from './transport.ts'

const COMMANDS = {
  GetObject: sdk.GetObjectCommand,
  ListObjectsV2: sdk.ListObjectsV2Command,
  PutObject: sdk.PutObjectCommand,
  CreateMultipartUpload: sdk.CreateMultipartUploadCommand,
  UploadPart: sdk.UploadPartCommand,
  CompleteMultipartUpload: sdk.CompleteMultipartUploadCommand,
  AbortMultipartUpload: sdk.AbortMultipartUploadCommand,
  DeleteObject: sdk.DeleteObjectCommand,
  DeleteObjects: sdk.DeleteObjectsCommand,
}

export type Operation = keyof typeof COMMANDS
type CommandOf<Name extends Operation> = InstanceType<(typeof COMMANDS)[Name]>
type HandlerOf<Name extends Operation> = ReturnType<CommandOf<Name>['resolveMiddleware']>
export type Input<Name extends Operation> = Omit<CommandOf<Name>['input'], 'Bucket' | 'Key'>
export type Output<Name extends Operation> = Awaited<ReturnType<HandlerOf<Name>>>['output']

export type S3Request<Name extends Operation> = {
  readonly operation: Name
  /** s3://BUCKET or s3://BUCKET/KEY. */
  readonly path: string
  readonly input: Input<Name>
  /** What is added to this machine's time in the signature. */
  readonly correctionMs: number
  readonly signal: AbortSignal | undefined
}

/** The field that a success has. Any web server may respond 200. */
const RESULTS: Partial<Record<Operation, string>> = {
  ListObjectsV2: 'IsTruncated',
  PutObject: 'ETag',
  CreateMultipartUpload: 'UploadId',
  UploadPart: 'ETag',
  CompleteMultipartUpload: 'ETag',
}

export class Connection {
  readonly transport: Transport
  readonly credentials: Credentials
  private readonly server: Server
  /** By bucket. */
  private readonly clients = new Map<string, sdk.S3Client>()
  private identity = { accessKeyId: '', secretAccessKey: '' }

  /** Rejects with a RangeError for a mistake in the settings. */
  static async open(env: NodeJS.ProcessEnv, warn: (text: string) => void): Promise<Connection> {
    const files = profileFilesOf(env)
    return new Connection(env, (await parseKnownFiles(files))[files.profile] ?? {}, warn)
  }

  private constructor(env: NodeJS.ProcessEnv, profile: Profile, warn: (text: string) => void) {
    this.server = serverOf(env, profile)
    this.transport = new Transport(variable(env, 'AWS_CA_BUNDLE') ?? profile.ca_bundle)
    const endpoint = endpointOf(env, profile, 'STS')
    const sts = { region: this.server.region, ...(endpoint && { endpoint }) }
    this.credentials = new Credentials({ env, sts, transport: this.transport, warn })
  }

  /** Resolves to a success. A failure of the bucket or of the network is a BucketError. */
  async send<Name extends Operation>(request: S3Request<Name>): Promise<Output<Name>> {
    const { operation, path, input, correctionMs, signal } = request
    const { bucket, key } = addressOf(path)
    const identity = await this.credentials.current(signal)
    this.identity = identity
    const client = this.clients.getOrInsertComputed(bucket, () => this.clientFor(bucket))
    client.config.systemClockOffset = correctionMs
    // The types of all operations have been checked at the call.
    const Command = COMMANDS[operation] as typeof sdk.DeleteObjectsCommand
    const command = new Command({ ...input, Bucket: bucket, Key: key } as never)
    const output = await client.send(command, signal && { abortSignal: signal }).catch(error => {
      throw translated(error, [identity.secretAccessKey, identity.sessionToken ?? ''])
    })
    // A bulk deletion reports its failures under status 200.
    const [{ Code: reason, Message: said = '' } = {}] = output.Errors ?? []
    if (reason !== undefined) throw errorOf({ origin: 'the server', status: 200, reason, said })
    const result = RESULTS[operation]
    if (result === undefined || result in output) return output as Output<Name>
    throw new BucketError(
      'bucket-refused',
      'the server does not respond like S3: check AWS_ENDPOINT_URL',
    )
  }

  private clientFor(bucket: string): sdk.S3Client {
    const client = new sdk.S3Client({
      ...this.server,
      // A wildcard certificate does not cover a bucket with a dot as a host name.
      forcePathStyle: this.server.forcePathStyle || bucket.includes('.'),
      // `Credentials` renews them, so the SDK must not keep any.
      credentials: Object.assign(async () => this.identity, { memoized: true }),
      requestHandler: this.transport,
      maxAttempts: 1,
      // Many other servers than AWS's refuse the SDK's CRC32, or do not respond to `Expect`.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      expectContinueHeader: false,
    })
    client.middlewareStack.add(
      next => args => {
        useMd5(args.request as Parameters<typeof useMd5>[0])
        return next(args)
      },
      { step: 'build', priority: 'low' },
    )
    return client
  }
}

/** Bulk deletions and buckets with Object Lock demand a checksum, and all servers know this one. */
function useMd5({ headers, body }: { headers: Record<string, string>; body?: Buffer }): void {
  delete headers['x-amz-checksum-crc32']
  delete headers['x-amz-sdk-checksum-algorithm']
  if (body?.length) headers['content-md5'] = createHash('md5').update(body).digest('base64')
}
