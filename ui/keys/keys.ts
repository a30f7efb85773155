/**
 * Helpers for KV keys: API paths, UI URLs and value decoding.
 */

import type { Language } from '../parts/languages.ts'
import { pageUrl } from '../parts/router.ts'
import { apiRequest, withQueryParams } from '../server/request.ts'

/**
 * Splits a key into URL segments. A key with a "." or ".." segment stays in one piece with encoded slashes, because the
 * browser would otherwise normalize the path and request a different key or route.
 */
const partsOf = (key: string): readonly string[] => (/(^|\/)\.\.?(\/|$)/.test(key) ? [key] : key.split('/'))

/** The API path of a key or prefix. */
export function kvApiPath(
  datacenter: string,
  key: string,
  query: Readonly<Record<string, string | number>> = {},
): string {
  return withQueryParams(`/v1/kv/${partsOf(key).map(encodeURIComponent).join('/')}`, { dc: datacenter, ...query })
}

/** The UI URL of a folder or key. A folder's URL ends in a slash, and a key's URL ends in "/edit". */
export function kvPageUrl(datacenter: string, key: string): string {
  return pageUrl(datacenter, 'kv', ...partsOf(key), ...(key === '' || key.endsWith('/') ? [] : ['edit']))
}

/** The parent folder of a key or folder; empty for the root. */
export function parentFolderOf(key: string): string {
  return key.slice(0, key.lastIndexOf('/', key.length - 2) + 1)
}

/**
 * Writes or deletes a key with check-and-set, and returns whether the operation succeeded. A write with a `cas` of 0
 * creates the key.
 */
export async function putOrDeleteKvKey(path: string, cas: number, how: { method: 'PUT' | 'DELETE'; body?: string }) {
  return (await (await apiRequest(withQueryParams(path, { cas }), how)).json()) === true
}

/** Guesses a value's language from the key's extension, or else from the start of the value. */
export function guessLanguage(key: string, value: string): Language | undefined {
  const ending = /\.(json|ya?ml|hcl)$/i.exec(key)?.[1]?.toLowerCase()
  if (ending !== undefined) return ending === 'json' || ending === 'hcl' ? ending : 'yaml'
  if (/^\s*[{[]/.test(value)) return 'json'
  if (/^(---|[\w.-]+:(\s|$))/.test(value)) return 'yaml'
  return /^\s*\w+(\s*=\s|(\s+"[^"]*")*\s*\{)/.test(value) ? 'hcl' : undefined
}

/** Decodes a base64 value from the API. */
export function decodeBase64(base64: string | null): Uint8Array {
  return Uint8Array.from(atob(base64 ?? ''), (character) => character.charCodeAt(0))
}

/** Decodes bytes as UTF-8; undefined if they are not valid text. */
export function decodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    return undefined
  }
}
