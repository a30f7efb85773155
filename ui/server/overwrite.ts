/**
 * Check-and-set writes that only overwrite the version that the user saw. A stale form cannot restore something that
 * another client has removed, even with live updates off.
 */
import { apiRequest, RequestError, withQueryParams, writeCounter } from './request.ts'

const HTTP_CONFLICT = 409
/**
 * Maximum number of attempts per write. A check-and-set conflict is retried, because the conflict may come from a
 * change to another record: all intentions of a service share one ModifyIndex.
 */
const MAX_TRIES = 5

/** Thrown when another client has changed the record that is being overwritten. */
export class EditConflictError extends Error {
  constructor() {
    super('someone else changed this while you were editing')
  }
}

/** An update of one record. */
export interface CasUpdate<R, D> {
  /** The record's API path in the datacenter that handles writes to the record. */
  readonly path: string
  /** Extracts the fields to compare, without the server-set indexes. */
  readonly draftOf: (record: R) => D
  /** The version that the edit was based on. */
  readonly shown: D
  readonly body: object
}

/** Serializes a value with sorted keys, since another server may return the same keys in a different order. */
export function canonicalJson(value: unknown): string {
  const inOrder = (_: string, part: unknown) =>
    typeof part === 'object' && part !== null && !Array.isArray(part)
      ? Object.fromEntries(Object.entries(part).toSorted(([one], [other]) => (one < other ? -1 : 1)))
      : part
  // Fall back to '', because JSON.stringify(undefined) does not return a string.
  return JSON.stringify(value, inOrder) ?? ''
}

/** Whether two values are equal as JSON. */
export const isJsonEqual = (one: unknown, other: unknown): boolean => canonicalJson(one) === canonicalJson(other)

/**
 * Writes a record and returns the response.
 * @throws EditConflictError if the record differs from the version shown; RequestError
 */
export async function writeIfUnchanged<R extends { readonly ModifyIndex?: number }, D>(
  how: CasUpdate<R, D>,
): Promise<unknown> {
  const { path, draftOf, shown, body } = how
  for (let tries = 1; ; tries++) {
    const now: R = await (await apiRequest(path)).json()
    if (!isJsonEqual(draftOf(now), shown)) {
      // Trigger a refresh on pages without live updates.
      writeCounter.value++
      throw new EditConflictError()
    }
    try {
      const over = withQueryParams(path, { cas: now.ModifyIndex ?? 0 })
      return await (await apiRequest(over, { method: 'PUT', body: JSON.stringify(body) })).json()
    } catch (thrown) {
      const isChanged = thrown instanceof RequestError && thrown.status === HTTP_CONFLICT
      if (!isChanged || tries === MAX_TRIES) throw thrown
    }
  }
}
