/**
 * Test fixture: a bucket with Object Lock on loopback, which also issues credentials as STS and a container agent do.
 */
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { type S3Settings, s3BackupDestination } from '../s3/destination.ts'

const Expiration = '2099-01-01T00:00:00Z'
const PAGE_KEYS = 2

const xml = (fields: object): string =>
  Object.entries(fields)
    .flatMap(([name, values]) =>
      [values].flat().map((each) => `<${name}>${typeof each === 'object' ? xml(each) : each}</${name}>`),
    )
    .join('')

/** Sends an S3 error. */
export const refuse = (response: ServerResponse, status: number, Code: string, Message = Code): ServerResponse =>
  response.writeHead(status).end(xml({ Error: { Code, Message } }))

/** Starts the bucket `backups`. In its `env`, every AWS endpoint is this server, and instance metadata is off. */
export async function startBucket(context: TestContext) {
  const objects = new Map<string, Buffer>()
  const uploads = new Map<string, Buffer[]>()
  /** The access key and session token of each request. */
  const signers: string[] = []
  /** Each returns a true value if it has handled the request. */
  const faults: ((request: IncomingMessage, response: ServerResponse) => unknown)[] = []

  function serve({ method, url = '', headers }: IncomingMessage, body: Buffer, response: ServerResponse) {
    const { pathname, searchParams: query } = new URL(url, 'http://127.0.0.1')
    if (pathname === '/container')
      return response.end(JSON.stringify({ AccessKeyId: 'CONTAINER', SecretAccessKey: 's', Token: 'c', Expiration }))
    if (pathname === '/' && method === 'POST') {
      const form = new URLSearchParams(String(body))
      const Credentials = {
        AccessKeyId: 'ROLE',
        SecretAccessKey: 's',
        SessionToken: form.get('WebIdentityToken') ?? 'assumed',
        Expiration,
      }
      return response.end(
        xml({ [`${form.get('Action')}Response`]: { [`${form.get('Action')}Result`]: { Credentials } } }),
      )
    }
    signers.push(
      `${/Credential=(\w+)/.exec(headers.authorization ?? '')?.[1]} ${headers['x-amz-security-token'] ?? ''}`.trim(),
    )
    const key = pathname.replace(/^\/(?:backups\/)?/, '')
    if (query.has('list-type')) {
      const keys = [...objects.keys()]
        .sort()
        .filter((each) => each.startsWith(query.get('prefix') ?? '') && each > (query.get('continuation-token') ?? ''))
      const Contents = keys.slice(0, PAGE_KEYS).map((Key) => ({ Key }))
      return response.end(
        xml({
          ListBucketResult: {
            IsTruncated: keys.length > PAGE_KEYS,
            NextContinuationToken: keys[PAGE_KEYS - 1] ?? '',
            Contents,
          },
        }),
      )
    }
    if (method === 'GET') {
      const object = objects.get(key)
      if (!object) return refuse(response, 404, 'NoSuchKey')
      const from = Number(/\d+/.exec(headers.range ?? '')?.[0] ?? 0)
      if (from > 0) response.writeHead(206, { 'content-range': `bytes ${from}-${object.length - 1}/${object.length}` })
      return response.end(object.subarray(from))
    }
    if (method === 'PUT') {
      if (headers['content-md5'] !== hash('md5', body, 'base64')) return refuse(response, 400, 'InvalidRequest')
      if (Object.keys(headers).some((name) => /checksum|trailer/.test(name)))
        return refuse(response, 501, 'NotImplemented')
      if (query.has('uploadId')) uploads.get(key)?.push(body)
      else objects.set(key, body)
      return response.setHeader('etag', '"e"').end()
    }
    if (query.has('uploads')) uploads.set(key, [])
    else if (method === 'POST') objects.set(key, Buffer.concat(uploads.get(key) ?? []))
    if (query.has('uploadId')) uploads.delete(key)
    else if (method === 'DELETE') objects.delete(key)
    return response.end(xml({ Result: { UploadId: 'u' } }))
  }

  const server = createServer(async (request, response) => {
    const body = await buffer(request).catch(() => undefined)
    if (body && !faults.some((fault) => fault(request, response))) serve(request, body, response)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const HOME = mkdtempSync(join(tmpdir(), 'hanse-s3-'))
  context.after(() => {
    server.close().closeAllConnections()
    rmSync(HOME, { recursive: true })
  })
  const env = {
    HOME,
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_ENDPOINT_URL: url,
    AWS_ACCESS_KEY_ID: 'ENV',
    AWS_SECRET_ACCESS_KEY: 's',
  }
  const defaults = {
    bucketUrl: `${url}/backups`,
    region: 'us-east-1',
    prefix: 'hanse/',
    credentialsFile: '',
    profile: '',
  }
  const destination = (settings: Partial<S3Settings> = {}, more: NodeJS.ProcessEnv = {}) =>
    s3BackupDestination({ ...defaults, ...settings }, { ...env, ...more })
  function file(text: string): string {
    const path = join(HOME, hash('sha256', text))
    writeFileSync(path, text)
    return path
  }
  return { url, env, objects, uploads, signers, faults, destination, file }
}
