/**
 * Selects the S3 credentials. A configured file or profile never falls back to another source, such as the node's role.
 */
import { readFile } from 'node:fs/promises'
import type { S3ClientConfig } from '@aws-sdk/client-s3'
import { fromIni } from '@aws-sdk/credential-provider-ini'
import { environment, errorCodeOf, errorMessageOf } from '#base'
import { backupError } from '../errors.ts'
import type { BucketAccess } from './protocol.ts'

/** Returns undefined for the SDK's default chain. @throws BACKUP_BAD_CREDENTIALS */
export async function selectCredentials({
  credentialsFile: path,
  profile,
}: BucketAccess): Promise<S3ClientConfig['credentials']> {
  if (path === '') return profile === '' ? undefined : fromIni({ profile })
  const unusable = (reason: string) => backupError('BACKUP_BAD_CREDENTIALS', { path, reason })
  const text = await readFile(path, 'utf8').catch((error: unknown) => {
    throw unusable(errorCodeOf(error) ?? errorMessageOf(error))
  })
  const profiles = profilesOf(text)
  // Hanse 0.2.0 used the first profile, so a file without `[default]` must keep working.
  const candidates =
    profile === '' ? [environment()['AWS_PROFILE'] || 'default', 'default', ...profiles.keys()] : [profile]
  const name = candidates.find((each) => profiles.has(each))
  if (name === undefined && profile !== '') throw unusable(`it has no credentials for the profile "${profile}"`)
  const section = profiles.get(name ?? '') ?? ''
  const setting = (key: string) => new RegExp(`^[ \\t]*${key}[ \\t]*=[ \\t]*([!-~]+)`, 'im').exec(section)?.[1]
  const [accessKeyId, secretAccessKey] = [setting('aws_access_key_id'), setting('aws_secret_access_key')]
  const sessionToken = setting('aws_session_token')
  // The SDK reads neither keys in upper case nor keys outside a profile, which Hanse 0.2.0 accepted.
  if (accessKeyId && secretAccessKey && !setting('role_arn'))
    return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) }
  if (name && (setting('role_arn') || !accessKeyId)) return fromIni({ filepath: path, profile: name })
  throw unusable('it needs aws_access_key_id and aws_secret_access_key')
}

/** Returns the text of each profile that has credentials. The lines before the first profile have an empty name. */
function profilesOf(text: string): ReadonlyMap<string, string> {
  const sections = text
    .split(/^(?=[ \t]*\[)/m)
    .filter((each) => /^\s*(?:aws_|role_arn|credential_process|sso_)/im.test(each))
  return new Map(sections.map((each) => [/^\s*\[(.*?)\]/.exec(each)?.[1]?.trim() ?? '', each]))
}
