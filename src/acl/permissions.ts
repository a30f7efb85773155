/**
 * Builds permission-denied errors with the messages that Consul's clients expect.
 *
 * Source: test/vectors/http-acl.json.
 */
import type { HanseError } from '#base'
import { aclError } from './errors.ts'

/**
 * Creates the error for a missing permission.
 *
 * @param accessor - the accessor ID of the caller's token; the anonymous token has its own message
 * @param permission - for example `key:write`
 * @param resource - the requested name, or empty for a resource without names
 */
export function permissionDenied(accessor: string, permission: string, resource = ''): HanseError {
  return aclError('PERMISSION_DENIED', { accessor, permission, resource })
}

/**
 * Throws a permission-denied error unless `allowed`.
 *
 * @example
 * requirePermission(caller.accessor, caller.authorizer.keyWrite(key), 'key:write', key)
 * @throws HanseError PERMISSION_DENIED
 */
export function requirePermission(accessor: string, allowed: boolean, permission: string, resource = ''): void {
  if (!allowed) throw permissionDenied(accessor, permission, resource)
}
