/**
 * Stores backups in an S3 or S3-compatible bucket.
 */
import { readFile } from 'node:fs/promises'
import { errorCodeOf, errorMessageOf } from '#base'
import type { BackupDestination } from './destination.ts'
import { backupError } from './errors.ts'

/** Maximum number of S3 objects to list: ten times the highest allowed value of `backup.retain`. */
const MAX_LISTED = 100_000

/** The location of the backups, and the credentials. */
export interface S3Settings {
  /** The bucket's URL, with the bucket in the host name or in the path. */
  readonly bucketUrl: string
  readonly region: string
  /** The prefix of the object keys. */
  readonly prefix: string
  readonly credentialsFile: string
}

/**
 * Creates an S3 backup destination. Each operation rereads the credentials file, so credentials can be rotated without
 * a restart.
 */
export function s3BackupDestination({ bucketUrl, region, prefix, credentialsFile }: S3Settings): BackupDestination {
  const connect = async (signal: AbortSignal) => {
    const { S3mini } = await import('s3mini')
    const credentials = await readCredentials(credentialsFile)
    // Do not follow redirects, which could send the signed request to another host.
    const abortableFetch: typeof fetch = (url, init) => fetch(url, { ...init, signal, redirect: 'error' })
    return new S3mini({ ...credentials, endpoint: bucketUrl, region, fetch: abortableFetch })
  }
  return {
    kind: 's3',
    location: `${bucketUrl}/${prefix}`,
    async list(start, signal) {
      const objects = await (await connect(signal)).listObjects('/', `${prefix}${start}`, MAX_LISTED)
      if (objects === null) throw new Error('the bucket does not exist')
      return objects.map(({ Key }) => Key.slice(prefix.length))
    },
    async write(name, content, signal) {
      await (await connect(signal)).putAnyObject(`${prefix}${name}`, ReadableStream.from(content))
    },
    async *read(name, signal) {
      const response = await (await connect(signal)).getObjectResponse(`${prefix}${name}`)
      if (!response?.body) throw new Error('the object does not exist')
      yield* response.body
    },
    async delete(name, signal) {
      await (await connect(signal)).deleteObject(`${prefix}${name}`)
    },
  }
}

/** Reads the first profile of an AWS shared credentials file. @throws BACKUP_BAD_CREDENTIALS */
async function readCredentials(path: string): Promise<{ accessKeyId: string; secretAccessKey: string }> {
  const text = await readFile(path, 'utf8').catch((error: unknown) => {
    throw backupError('BACKUP_BAD_CREDENTIALS', { path, reason: errorCodeOf(error) ?? errorMessageOf(error) })
  })
  const profile = text.split(/^\s*\[.*\]\s*$/m).find((part) => /^\s*aws_/im.test(part)) ?? ''
  const setting = (key: string) => new RegExp(`^[ \\t]*${key}[ \\t]*=[ \\t]*([!-~]+)\\s*$`, 'im').exec(profile)?.[1]
  if (setting('aws_session_token') !== undefined) {
    throw backupError('BACKUP_BAD_CREDENTIALS', { path, reason: 'temporary credentials are not supported' })
  }
  const [accessKeyId, secretAccessKey] = [setting('aws_access_key_id'), setting('aws_secret_access_key')]
  if (accessKeyId !== undefined && secretAccessKey !== undefined) return { accessKeyId, secretAccessKey }
  throw backupError('BACKUP_BAD_CREDENTIALS', { path, reason: 'it needs aws_access_key_id and aws_secret_access_key' })
}
