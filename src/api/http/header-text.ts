/**
 * Sanitizes external text for use in HTTP header values, which allow fewer characters than names do.
 */
import { validateHeaderName } from 'node:http'
import type { HeaderList } from './answer.ts'

/** Control characters and characters outside Latin-1. */
const NOT_IN_HEADERS = /[^\t\x20-\x7e\x80-\xff]/gu

/** Replaces characters that are invalid in a header with "?". */
export function headerText(text: string): string {
  return text.replace(NOT_IN_HEADERS, '?')
}

/** Message framing headers, which the configuration may not set. */
const OF_END: ReadonlySet<string> = new Set(['content-length', 'transfer-encoding', 'trailer'])

/**
 * Sanitizes the configured response headers: encodes values as UTF-8, replaces line breaks with spaces and drops
 * invalid names. Node.js would otherwise write no response at all.
 */
export function configuredHeaders(headers: Readonly<Record<string, string>>): HeaderList {
  return Object.entries(headers).flatMap(([name, value]) => {
    if (OF_END.has(name.toLowerCase()) || !isName(name)) return []
    return [name, Buffer.from(value).toString('latin1').replace(NOT_IN_HEADERS, ' ')]
  })
}

function isName(name: string): boolean {
  try {
    validateHeaderName(name)
    return true
  } catch {
    return false
  }
}
