/**
 * Configuration keys for scheduled backups and the audit log. These sections are specific to Hanse.
 */
import { HOUR_MS } from '#base'
import { type ConfigKeyTable, supportedKey, supportedSection } from './spec.ts'

export const BACKUP_CONFIG_KEYS: ConfigKeyTable = {
  backup: supportedSection('Scheduled, encrypted snapshots', {
    recipients: supportedKey(
      'strings',
      'Public keys (from `hanse snapshot keygen`) used to encrypt the backups. Any one of the matching private keys can decrypt a backup. Backups are enabled if this list is not empty',
    ),
    interval: supportedKey('duration', 'Time between backups; at least 1s', { default: HOUR_MS }),
    retain: supportedKey('int', 'Number of backups to keep in each destination; at most 10000', { default: 48 }),
    directory: supportedKey('string', 'Directory for the backups', {
      unset: '`backups` in the data directory, unless `backup.s3.bucket_url` is set',
    }),
    include_files: supportedKey(
      'strings',
      'Further files that each backup carries, of up to 8 MiB in total. A change of one triggers a backup',
    ),
    s3: supportedSection('Upload backups to an S3 or S3-compatible bucket', {
      bucket_url: supportedKey('string', 'URL of the bucket, such as `https://BUCKET.s3.eu-west-1.amazonaws.com`'),
      region: supportedKey('string', 'Region of the bucket', { default: 'us-east-1' }),
      prefix: supportedKey('string', 'Prefix of the object keys, such as `hanse/`'),
      credentials_file: supportedKey('string', 'AWS shared credentials file. You can replace it without a restart', {
        unset: "AWS's default credential chain",
      }),
      profile: supportedKey('string', 'AWS profile', { unset: '`AWS_PROFILE`, or `default`' }),
    }),
  }),
  audit_log: supportedSection(
    'Audit log, which records who changed or read ACLs, config entries, the CA, snapshots and membership',
    {
      enabled: supportedKey('bool', 'Write the audit log', { default: false }),
      file: supportedKey('string', 'File to write to; `-` is standard output', {
        unset: '`audit.log` in the data directory',
      }),
      rotate_bytes: supportedKey('int', 'Rotate the file before it exceeds this size; 0 means no limit', {
        default: 64 * 1024 * 1024,
      }),
      rotate_max_files: supportedKey('int', 'Number of rotated files to retain; 0 retains all', { default: 10 }),
    },
  ),
}
