/**
 * The interface of a place that stores backups. This file contains only types.
 */

/** A flat collection of files. All methods stop when the signal aborts. */
export interface Destination {
  /** The metric label. */
  readonly kind: 'directory' | 's3'
  /** The path or URL, for messages. */
  readonly location: string
  /** Returns the names that start with `prefix`. */
  list(prefix: string, signal: AbortSignal): Promise<readonly string[]>
  /** Stores a file durably. The name appears only once the file is complete. */
  write(name: string, content: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>
  read(name: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Deletes a file. A missing file is not an error, because another server may have deleted it. */
  delete(name: string, signal: AbortSignal): Promise<void>
}
