/**
 * Backup errors: unusable keys and credentials, and backups that fail verification.
 */
import { errorTable } from '#base'

export const backupError = errorTable({
  BACKUP_BAD_CREDENTIALS: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) =>
      `cannot read the S3 credentials in "${path}": ${reason}`,
  },
  BACKUP_NOT_VERIFIED: {
    status: 500,
    message: ({ name, reason }: { name: string; reason: string }) => `backup "${name}" failed verification: ${reason}`,
  },
  BACKUP_UNREADABLE: {
    status: 500,
    message: ({ name, reason }: { name: string; reason: string }) => `cannot read backup "${name}": ${reason}`,
  },
  BACKUP_UNDECRYPTABLE: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Cannot decrypt backup: ${reason}`,
    hint: () =>
      'Check that the private key matches a public key in "backup.recipients", and that the backup file is not truncated',
  },
})
