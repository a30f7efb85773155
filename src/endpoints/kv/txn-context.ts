/**
 * The context, result type and errors shared by all transaction operations.
 */
import type { TxnResult } from '#codec'
import type { AclSettingsAndTokens } from '../acl-settings.ts'
import { endpointError } from '../errors.ts'
import type { AclPermissions } from '../permissions.ts'

/** The context in which each operation of a transaction runs. */
export interface TxnContext {
  readonly datacenter: string
  readonly permissions: AclPermissions
  readonly acl: AclSettingsAndTokens
  /** Maximum size of a KV value. */
  readonly maxValueBytes: number
}

/** The results of one operation: none, one record, or all keys under a prefix. */
export type TxnOpResults = readonly Partial<TxnResult>[]

/** Returns the error for a failed operation, which aborts the whole transaction. */
export function txnOpError(text: string): Error {
  return endpointError('INVALID_REQUEST', { text })
}

/** Returns the error for a verb that this operation type does not support. */
export function unknownTxnVerbError(what: string, verb: string): Error {
  return txnOpError(`unknown ${what} operation: ${verb}`)
}
