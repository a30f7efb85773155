/**
 * Finds a backup in a bucket for the CLI, with the same credentials, region and endpoint as the AWS CLI.
 */
import { errorMessageOf } from '#base'
import { backupError } from '../errors.ts'
import { s3BackupDestination } from './destination.ts'

const BUCKET_URL = /^(s3:\/\/[\w.-]+)(?:\/(.*))?$/
/** Captures the series with its directory, and the time. See series.ts. */
const BACKUP_KEY = /^([\w./-]+)-(\d{8}T\d{6}Z)[\w.-]*\.age$/
const MAX_SUGGESTIONS = 20

/** Whether a command's argument names a bucket instead of a file. */
export const isBucketUrl = (text: string): boolean => text.startsWith('s3://')

/**
 * Opens the newest backup whose key starts with the URL's path. It never chooses between series, because the newest one
 * may be that of a server which has already lost its data.
 *
 * @returns the backup's URL, and its encrypted content
 * @throws BACKUP_UNREADABLE
 */
export async function openS3Backup(
  url: string,
  {
    signal = new AbortController().signal,
    env,
  }: { readonly signal?: AbortSignal; readonly env?: NodeJS.ProcessEnv } = {},
): Promise<{ readonly name: string; readonly content: AsyncIterable<Uint8Array> }> {
  const [, bucketUrl, path = ''] = BUCKET_URL.exec(url) ?? []
  // An invalid URL could contain credentials.
  const unreadable = (reason: string) => backupError('BACKUP_UNREADABLE', { name: bucketUrl ? url : 's3://…', reason })
  if (!bucketUrl) throw unreadable('the URL must have the form s3://BUCKET/PREFIX')
  const bucket = s3BackupDestination({ bucketUrl, prefix: path, region: '', credentialsFile: '', profile: '' }, env)
  const fail = (error: unknown): never => {
    throw unreadable(errorMessageOf(error))
  }
  const keys = path.endsWith('.age')
    ? [path]
    : newestOfEachSeries((await bucket.list('', signal).catch(fail)).map((rest) => path + rest))
  const [key] = keys
  if (key === undefined) throw unreadable('no backup has this prefix')
  if (keys.length > 1) {
    const urls = keys.slice(0, MAX_SUGGESTIONS).map((each) => `${bucketUrl}/${each}`)
    throw unreadable(`it matches several series, so name one of their newest backups: ${urls.join(', ')}`)
  }
  async function* content(name: string) {
    try {
      yield* bucket.read(name, signal)
    } catch (error) {
      fail(error)
    }
  }
  return { name: `${bucketUrl}/${key}`, content: content(key.slice(path.length)) }
}

/** Returns the newest backup of each series among file names or object keys. */
export function newestOfEachSeries(keys: readonly string[]): readonly string[] {
  const backups = keys.filter((key) => BACKUP_KEY.test(key)).sort()
  return [...new Map(backups.map((key) => [BACKUP_KEY.exec(key)?.[1], key])).values()]
}
