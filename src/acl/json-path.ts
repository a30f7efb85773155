/**
 * Safe access to nested values in untrusted JSON, such as identity provider responses and JWT claims.
 */
import { type JsonObject, type JsonValue, parseGoJson } from '#codec'

/** Parses a JSON object. Returns undefined for anything else. */
export function tryParseJsonObject(text: string): JsonObject | undefined {
  try {
    const value = parseGoJson(text)
    return isObject(value) ? value : undefined
  } catch {
    return undefined
  }
}

/** Returns the value at a path of keys, or undefined if there is none. */
export function valueAtPath(value: JsonValue, path: readonly string[]): JsonValue | undefined {
  let at: JsonValue | undefined = value
  for (const key of path) {
    if (Array.isArray(at)) at = /^\d{1,6}$/.test(key) ? at[Number(key)] : undefined
    else at = isObject(at) && Object.hasOwn(at, key) ? at[key] : undefined
  }
  return at
}

/** Returns the string at a path, or an empty string if there is none. */
export function stringAtPath(value: JsonValue, path: readonly string[]): string {
  const found = valueAtPath(value, path)
  return typeof found === 'string' ? found : ''
}

function isObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
