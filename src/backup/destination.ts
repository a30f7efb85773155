/**
 * The interface of a backup destination, such as a directory or an S3 bucket. This file contains only types.
 */

/** Storage for backup files, without subdirectories. Each method takes a signal that cancels the operation. */
export interface BackupDestination {
  /** The type of storage, which is also the `destination` label of the backup metrics. */
  readonly kind: 'directory' | 's3'
  /** The path or URL, for messages. */
  readonly location: string
  /** Lists the file names that start with `prefix`. */
  list(prefix: string, signal: AbortSignal): Promise<readonly string[]>
  /** Stores a file durably. The file becomes visible only after it has been written completely. */
  write(name: string, content: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>
  read(name: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Deletes a file. A missing file is not an error, because another server may have deleted it. */
  delete(name: string, signal: AbortSignal): Promise<void>
}
