/**
 * Builds and validates the settings of scheduled backups and the audit log.
 */
import { join, resolve } from 'node:path'
import { type BackupSettings, isValidAgePublicKey } from '#backup'
import type { ConfigTreeReader } from './read.ts'
import type { AuditLogConfig } from './runtime.ts'

const MIN_INTERVAL_MS = 1000
const MAX_RETAINED = 10_000
const MAX_RECIPIENTS = 16
const S3_KEYS = ['region', 'prefix', 'credentials_file', 'profile'].map((key) => `backup.s3.${key}`)

/** Builds the settings for scheduled backups. Returns undefined if backups are disabled. */
export function buildBackupSettings(reader: ConfigTreeReader): BackupSettings | undefined {
  const recipients = reader.strings('backup.recipients')
  if (recipients.length === 0) return undefined
  const bucketUrl = reader.text('backup.s3.bucket_url').replace(/\/+$/, '')
  const s3 = {
    bucketUrl,
    region: reader.text('backup.s3.region'),
    prefix: reader.text('backup.s3.prefix'),
    credentialsFile: reader.text('backup.s3.credentials_file'),
    profile: reader.text('backup.s3.profile'),
  }
  const defaultDirectory = bucketUrl === '' ? join(reader.text('data_dir'), 'backups') : undefined
  return {
    recipients,
    includeFiles: reader.strings('backup.include_files').map((path) => resolve(path)),
    intervalMs: reader.durationMs('backup.interval'),
    retain: reader.number('backup.retain'),
    directory: reader.text('backup.directory') || defaultDirectory,
    s3: bucketUrl === '' ? undefined : s3,
  }
}

/** Builds the audit log settings. Returns undefined if the audit log is disabled. */
export function buildAuditLogConfig(reader: ConfigTreeReader): AuditLogConfig | undefined {
  if (!reader.bool('audit_log.enabled')) return undefined
  const dataDir = reader.text('data_dir')
  return {
    file: reader.text('audit_log.file') || (dataDir === '' ? '-' : join(dataDir, 'audit.log')),
    rotation: {
      bytes: reader.number('audit_log.rotate_bytes'),
      afterMs: 0,
      maxFiles: reader.number('audit_log.rotate_max_files'),
    },
  }
}

/**
 * Validates the backup and audit log settings, and calls `problem` for each error. The messages never quote a recipient
 * key or a URL, because these values could contain a secret.
 */
export function validateBackupSettings(reader: ConfigTreeReader, problem: (key: string, reason: string) => void): void {
  for (const key of ['audit_log.rotate_bytes', 'audit_log.rotate_max_files']) {
    if (reader.number(key) < 0) problem(key, 'it must not be negative')
  }
  const settings = buildBackupSettings(reader)
  if (settings === undefined) {
    const given = ['backup.directory', 'backup.s3.bucket_url'].find((key) => reader.text(key) !== '')
    if (given)
      problem(
        given,
        'backups also need backup.recipients (the public keys that encrypt them); create a key with "hanse snapshot keygen"',
      )
    return
  }
  const { recipients, intervalMs, retain, s3 } = settings
  const wrong = recipients.findIndex((recipient) => !isValidAgePublicKey(recipient))
  if (wrong >= 0) problem('backup.recipients', `entry ${wrong + 1} is not a complete public key of the form "age1…"`)
  if (recipients.length > MAX_RECIPIENTS) problem('backup.recipients', `the limit is ${MAX_RECIPIENTS} keys`)
  if (intervalMs < MIN_INTERVAL_MS) problem('backup.interval', 'it must be at least 1s')
  if (retain < 1 || retain > MAX_RETAINED) problem('backup.retain', `it must be between 1 and ${MAX_RETAINED}`)
  if (s3 === undefined) {
    const given = S3_KEYS.find((key) => reader.has(key))
    if (given) problem(given, 'it needs backup.s3.bucket_url')
    if (reader.text('data_dir') === '' && reader.text('backup.directory') === '')
      problem('backup.recipients', 'without a data directory, backups need backup.directory or backup.s3')
    return
  }
  if (!isBucketUrl(s3.bucketUrl))
    problem('backup.s3.bucket_url', 'it must be an http or https URL without credentials or a query')
  if (!/^([\w.-][\w./-]{0,255})?$/.test(s3.prefix) || /(^|\/)\.*\//.test(s3.prefix))
    problem('backup.s3.prefix', 'it must be a relative path of letters, digits, ".", "_" and "-"')
}

function isBucketUrl(text: string): boolean {
  const url = URL.parse(text)
  return (
    url !== null && /^https?:$/.test(url.protocol) && `${url.username}${url.password}${url.search}${url.hash}` === ''
  )
}
