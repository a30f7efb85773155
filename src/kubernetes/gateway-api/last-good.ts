/**
 * The last good spec of a Gateway or route, which keeps serving after an invalid edit. No I/O.
 *
 * The spec is stored in the object's record, so that it survives a restart of the controller. It is planned again like
 * any other spec, so it never outlives a ReferenceGrant, a Secret or a listener's `allowedRoutes`.
 */
import type { KubeObject } from '../api/kube-api.ts'
import { type Condition, createCondition } from './objects.ts'

/** Type of the condition that reports a fallback. The condition is omitted while the current spec is in effect. */
export const EDIT_APPLIED_CONDITION = 'consul.hashicorp.com/EditApplied'

export const fallbackCondition = (message: string): Condition =>
  createCondition(EDIT_APPLIED_CONDITION, false, 'LastGoodConfiguration', message)

/** Returns the `Source` of a stored record, by a route's ID or a gateway's mesh service. */
export type SourceLookup = (key: string) => string | undefined

/** Upper bound on the encoded size of a record's `Source` field, without its text. */
const FIELD_BYTES = 16

/** Returns the `Source` for an object's record; empty if it needs more than `freeBytes`. */
export function encodeSource(
  { metadata: { uid, generation }, spec }: KubeObject & { readonly spec: object },
  freeBytes = Number.POSITIVE_INFINITY,
): string {
  const source = uid === undefined ? '' : JSON.stringify({ uid, generation, spec })
  return Buffer.byteLength(source) + FIELD_BYTES <= freeBytes ? source : ''
}

/** Returns the generation in a `Source`. */
export const sourceGeneration = (source: string): string | undefined => /"generation":(\d+)/.exec(source)?.[1]

/** Returns an object with its stored spec and generation; undefined if those belong to a deleted object of that name. */
export function decodeSource<T extends KubeObject>(object: T, source: string | undefined): T | undefined {
  if (!source) return undefined
  try {
    const { uid, generation, spec } = JSON.parse(source)
    return spec && uid === object.metadata.uid
      ? { ...object, metadata: { ...object.metadata, generation }, spec }
      : undefined
  } catch {
    return undefined
  }
}
