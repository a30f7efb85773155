/**
 * Scheduled backups: encrypted snapshots in a directory or an S3 bucket, with verification and retention.
 *
 * The libraries for encryption and S3 are loaded on first use, so a server without backups never loads them.
 */
export { directoryBackupDestination } from './directory.ts'
export { decryptBackup, encryptBackup, generateBackupKey, isValidAgePublicKey } from './encryption.ts'
export { backupError } from './errors.ts'
export { newestBackupAt } from './newest-file.ts'
export { isBucketUrl, openS3Backup } from './s3/newest-backup.ts'
export { BackupSchedule, type BackupSettings } from './schedule.ts'
