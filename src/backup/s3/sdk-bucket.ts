/**
 * Sends a bucket's requests with the AWS SDK. Only the client process (s3-client.ts) loads this file.
 */
import { hash } from 'node:crypto'
import { Readable } from 'node:stream'
import { S3 } from '@aws-sdk/client-s3'
import { NodeHttpHandler } from '@smithy/node-http-handler'
import { environment, SECOND_MS } from '#base'
import { limitBytes } from '../limit-bytes.ts'
import { selectCredentials } from './credentials.ts'
import type { BucketAccess, BucketRequests } from './protocol.ts'

const MAX_ATTEMPTS = 4
const TIMEOUTS = { connectionTimeout: 10 * SECOND_MS, socketTimeout: 60 * SECOND_MS }
/** A page of 1,000 keys takes about 400 kB. */
const MAX_DOCUMENT_BYTES = 4 << 20
/** The server decrypts this much without yielding. */
const READ_BYTES = 256 << 10

/** Limits the responses that the SDK buffers whole: all but the content of objects. */
class BoundedHttpHandler extends NodeHttpHandler {
  override async handle(...[request, options]: Parameters<NodeHttpHandler['handle']>) {
    const { response } = await super.handle(request, options)
    const isObject = request.method === 'GET' && response.statusCode < 300 && !request.query['list-type']
    if (!isObject) response.body = Readable.from(limitBytes(response.body, MAX_DOCUMENT_BYTES), { objectMode: false })
    return { response }
  }
}

/** Object Lock requires a checksum. Many S3-compatible servers reject the SDK's default, CRC32, but all know this one. */
const withChecksum = (Body: Uint8Array) => ({ Body, ContentMD5: hash('md5', Body, 'base64') })

/** Finds a bucket by its name, as the AWS CLI does. */
async function locateByName() {
  const { config } = new S3()
  const endpoint = environment()['AWS_ENDPOINT_URL_S3'] ?? environment()['AWS_ENDPOINT_URL']
  const region = await config.region().catch(() => 'us-east-1')
  return { region, followRegionRedirects: true, forcePathStyle: Boolean(endpoint) }
}

/** Creates the client. It follows no redirect from a configured URL, which could send a signed request to another host. */
export async function openBucket(access: BucketAccess): Promise<BucketRequests> {
  const url = new URL(access.bucketUrl)
  const isNamed = url.protocol === 's3:'
  // The SDK requires a name even if the URL already selects the bucket.
  const Bucket = isNamed ? url.hostname : 'bucket'
  const credentials = await selectCredentials(access)
  const client = new S3({
    ...(isNamed ? await locateByName() : { endpointProvider: () => ({ url: new URL(url) }) }),
    ...(access.region !== '' && { region: access.region }),
    ...(credentials && { credentials }),
    ...(!environment()['AWS_MAX_ATTEMPTS'] && { maxAttempts: MAX_ATTEMPTS }),
    requestHandler: new BoundedHttpHandler(TIMEOUTS),
    requestChecksumCalculation: 'WHEN_REQUIRED',
    // Decryption authenticates every byte.
    responseChecksumValidation: 'WHEN_REQUIRED',
    expectContinueHeader: false,
  })
  return {
    async list(Prefix, ContinuationToken) {
      const page = await client.listObjectsV2({ Bucket, Prefix, ContinuationToken })
      const keys = (page.Contents ?? []).flatMap(({ Key }) => Key ?? [])
      return { keys, next: page.IsTruncated ? required(page.NextContinuationToken, 'continuation token') : undefined }
    },
    async put(Key, body) {
      await client.putObject({ Bucket, Key, ...withChecksum(body) })
    },
    startUpload: async (Key) => required((await client.createMultipartUpload({ Bucket, Key })).UploadId, 'upload ID'),
    putPart: async (Key, UploadId, PartNumber, body) =>
      required((await client.uploadPart({ Bucket, Key, UploadId, PartNumber, ...withChecksum(body) })).ETag, 'ETag'),
    async completeUpload(Key, UploadId, etags) {
      const Parts = etags.map((ETag, at) => ({ ETag, PartNumber: at + 1 }))
      await client.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload: { Parts } })
    },
    async abortUpload(Key, UploadId) {
      await client.abortMultipartUpload({ Bucket, Key, UploadId })
    },
    read: resumingReader(client, Bucket),
    async delete(Key) {
      await client.deleteObject({ Bucket, Key }).catch((error: Error) => {
        if (error.name !== 'NoSuchKey') throw error
      })
    },
  }
}

function required(value: string | undefined, what: string): string {
  if (!value) throw new Error(`the response has no ${what}`)
  return value
}

/** Continues one download over consecutive reads. The SDK does not retry once a response's body has begun. */
function resumingReader(client: S3, Bucket: string): BucketRequests['read'] {
  let open: { readonly key: string; readonly offset: number; readonly chunks: AsyncIterator<Uint8Array> } | undefined
  async function download(Key: string, offset: number): Promise<AsyncIterator<Uint8Array>> {
    const { Body, ContentRange } = await client.getObject({
      Bucket,
      Key,
      ...(offset > 0 && { Range: `bytes=${offset}-` }),
    })
    if (!(Body instanceof Readable)) throw new Error('the response has no body')
    if (offset > 0 && !ContentRange?.startsWith(`bytes ${offset}-`))
      throw new Error('the server cannot resume a download')
    return Body[Symbol.asyncIterator]()
  }
  return async (key, offset) => {
    for (let attempt = 1; ; attempt++) {
      const chunks = open?.key === key && open.offset === offset ? open.chunks : await download(key, offset)
      open = undefined
      try {
        const result = await readSome(chunks)
        if (!result.isLast) open = { key, offset: offset + result.bytes.length, chunks }
        return result
      } catch (error) {
        if (attempt === MAX_ATTEMPTS) throw error
      }
    }
  }
}

async function readSome(chunks: AsyncIterator<Uint8Array>): ReturnType<BucketRequests['read']> {
  const pieces: Uint8Array[] = []
  for (let size = 0; size < READ_BYTES;) {
    const { done, value } = await chunks.next()
    if (done) return { bytes: Buffer.concat(pieces), isLast: true }
    pieces.push(value)
    size += value.length
  }
  return { bytes: Buffer.concat(pieces), isLast: false }
}
