/**
 * The IDs of built-in ACL objects, which are the same in every datacenter and installation.
 *
 * Source: docs/protocol/rpc.md §10 "Built-in ACL objects".
 */

/** IDs with this prefix are never assigned to user objects. */
export const RESERVED_ID_PREFIX = '00000000-0000-0000-0000-0000000000'

export const ANONYMOUS_ACCESSOR = '00000000-0000-0000-0000-000000000002'
/**
 * The secret ID of the anonymous token, used when a request has no token. The value is not a UUID, so it cannot collide
 * with the secret of a generated token.
 */
export const ANONYMOUS_SECRET = 'anonymous'

export const GLOBAL_MANAGEMENT_ID = '00000000-0000-0000-0000-000000000001'
export const GLOBAL_READ_ONLY_ID = '00000000-0000-0000-0000-000000000002'

const UUID = /^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$/

/** Whether a string is a UUID, the required form of accessors, secrets and IDs. */
export function isUuid(text: string): boolean {
  return UUID.test(text)
}
