// An S3 bucket in the sandbox, served by SeaweedFS.

import { ok } from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { NODE_IP } from '../rig/api.ts'
import { eventually, run, start } from '../rig/programs.ts'

export const BACKUP_URL = 's3://backups/drill'
export const BUCKET_ENV = {
  AWS_ENDPOINT_URL: `http://${NODE_IP}:9000`,
  AWS_ACCESS_KEY_ID: 'drill',
  AWS_SECRET_ACCESS_KEY: 'drill-secret',
}

export async function startBucket(): Promise<void> {
  const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = BUCKET_ENV
  const identities = [
    { name: 'drill', credentials: [{ accessKey, secretKey }], actions: ['Admin'] },
  ]
  writeFileSync('s3.json', JSON.stringify({ identities }))
  mkdirSync('bucket')
  process.env.AWS_EC2_METADATA_DISABLED = 'true'
  start(`weed -logtostderr server -dir bucket -ip ${NODE_IP}
    -master.peers none -master.telemetry=false -master.volumeSizeLimitMB 64 -volume.max 40
    -s3 -s3.port 9000 -s3.port.iceberg 0 -s3.config s3.json`)
  await eventually(async () => ok((await fetch(`${BUCKET_ENV.AWS_ENDPOINT_URL}/status`)).ok))
  await run(`weed shell -master ${NODE_IP}:9333`, 's3.bucket.create -name backups\n')
}
