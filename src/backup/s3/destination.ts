/**
 * Stores backups in an S3 or S3-compatible bucket, through the AWS SDK in a child process (client-process.ts).
 */
import { SECOND_MS } from '#base'
import type { BackupDestination } from '../destination.ts'
import { S3ClientProcess } from './client-process.ts'
import type { BucketAccess } from './protocol.ts'

/** The keys are ten times the highest allowed value of `backup.retain`. */
const LIST_LIMITS = { keys: 100_000, pages: 1_000, nameCharacters: 255 }
/** The smallest size that S3 allows. Its 10,000 parts then hold 48 GiB. */
export const PART_BYTES = 5 << 20
const ABORT_TIMEOUT_MS = 30 * SECOND_MS

/** The location of the backups, and the credentials. */
export interface S3Settings extends BucketAccess {
  /** The prefix of the object keys. */
  readonly prefix: string
}

/** Creates an S3 backup destination. @param env - the AWS SDK's environment; by default, this process's */
export function s3BackupDestination({ prefix, ...access }: S3Settings, env?: NodeJS.ProcessEnv): BackupDestination {
  const client = new S3ClientProcess(access, env)
  return {
    kind: 's3',
    location: `${access.bucketUrl}/${prefix}`,
    async list(start, signal) {
      const names: string[] = []
      let token: string | undefined
      for (let pages = 0; pages < LIST_LIMITS.pages && names.length < LIST_LIMITS.keys; pages++) {
        const { keys, next } = await client.call(signal, 'list', prefix + start, token)
        for (const key of keys)
          if (key.startsWith(prefix + start) && key.length <= prefix.length + LIST_LIMITS.nameCharacters)
            names.push(key.slice(prefix.length))
        if (next === undefined) return names
        token = next
      }
      throw new Error(`the bucket lists more than ${LIST_LIMITS.keys} objects or ${LIST_LIMITS.pages} pages`)
    },
    write: (name, content, signal) => upload(client, prefix + name, content, signal),
    async *read(name, signal) {
      for (let offset = 0; ;) {
        const { bytes, isLast } = await client.call(signal, 'read', prefix + name, offset)
        yield bytes
        if (isLast) return
        offset += bytes.length
      }
    },
    delete: (name, signal) => client.call(signal, 'delete', prefix + name),
  }
}

/** Sends one part at a time, so that a backup of any size takes little memory. */
async function upload(
  client: S3ClientProcess,
  key: string,
  content: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<void> {
  let id: string | undefined
  const etags: string[] = []
  try {
    for await (const { bytes, isLast } of partsOf(content)) {
      if (isLast && id === undefined) return await client.call(signal, 'put', key, bytes)
      id ??= await client.call(signal, 'startUpload', key)
      etags.push(await client.call(signal, 'putPart', key, id, etags.length + 1, bytes))
      if (isLast) await client.call(signal, 'completeUpload', key, id, etags)
    }
  } catch (error) {
    // S3 keeps the parts of an unfinished upload, and charges for them.
    if (id !== undefined)
      await client.call(AbortSignal.timeout(ABORT_TIMEOUT_MS), 'abortUpload', key, id).catch(() => {})
    throw error
  }
}

/** Splits a stream into parts of equal size, which some servers require. Each part overwrites the previous one. */
async function* partsOf(content: AsyncIterable<Uint8Array>) {
  const part = Buffer.allocUnsafeSlow(PART_BYTES)
  let size = 0
  for await (let chunk of content) {
    while (size + chunk.length > PART_BYTES) {
      part.set(chunk.subarray(0, PART_BYTES - size), size)
      chunk = chunk.subarray(PART_BYTES - size)
      size = 0
      yield { bytes: part, isLast: false }
    }
    part.set(chunk, size)
    size += chunk.length
  }
  yield { bytes: part.subarray(0, size), isLast: true }
}
