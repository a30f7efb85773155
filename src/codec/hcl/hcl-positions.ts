/**
 * Types for parsed configuration values and their source positions.
 *
 * Parsers return plain objects and lists, as decoders expect, and record the position of every key
 * (written-entries.ts). Later validation can then cite `server.hcl:12` for an invalid key.
 */

/** Maximum input length in characters. Far above any real configuration; the store's largest entry is 512 KB. */
export const MAX_DOCUMENT_CHARACTERS = 4 * 1024 * 1024
/** Maximum number of values of any type in one HCL or JSON document. An ACL rule counts as two values. */
export const MAX_DOCUMENT_VALUES = 500_000

/** A parsed configuration value. Integers above 2^53 lose precision, as with JSON.parse. */
export type DocumentValue = string | number | boolean | null | DocumentValue[] | DocumentObject
/** An object or block in a configuration file. */
export interface DocumentObject {
  [key: string]: DocumentValue
}

/** A 1-based source position. Columns count UTF-16 code units. */
export interface SourcePosition {
  readonly line: number
  readonly column: number
}

/** The file being parsed. */
export interface DocumentSource {
  /** The file name for error messages. */
  readonly file: string
  /** If true, error messages never quote the file's content. */
  readonly holdsSecrets?: boolean
  /** If true, a lone CR does not end an HCL comment. Consul and Hanse 0.2 read HCL this way. */
  readonly commentsSpanCr?: boolean
}

/** Sets an own property whatever its name, `__proto__` included. */
export function setOwnProperty(holder: DocumentObject, key: string, value: DocumentValue): void {
  if (key === '__proto__') {
    Object.defineProperty(holder, key, { value, writable: true, enumerable: true, configurable: true })
  } else {
    holder[key] = value
  }
}

/** Returns an own property or undefined, never an inherited one (`constructor`, `toString`). */
export function getOwnProperty(holder: DocumentObject, key: string): DocumentValue | undefined {
  return Object.hasOwn(holder, key) ? holder[key] : undefined
}

/** Whether a configuration value is an object rather than a list or a scalar. */
export function isDocumentObject(value: DocumentValue | undefined): value is DocumentObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export function sourcePositionAtOffset(text: string, offset: number): SourcePosition {
  let line = 1
  let start = 0
  for (let next = text.indexOf('\n'); next !== -1 && next < offset; next = text.indexOf('\n', next + 1)) {
    line++
    start = next + 1
  }
  return { line, column: offset - start + 1 }
}
