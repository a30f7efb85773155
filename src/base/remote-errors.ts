/**
 * Recognizes errors that RPC and HTTP carry only as text. The texts are Consul's, so they are the same in every release.
 */
import { errorMessageOf } from './errors.ts'

/** Whether an error, a response body or a command's output says that a token or another ACL object does not exist. */
export const isAclNotFound = (error: unknown): boolean => errorMessageOf(error).includes('ACL not found')

/**
 * Whether a server responded that it does not have an RPC method. Each server that forwards the error may add a prefix.
 * The text does not count within quotes, where other errors repeat a caller's input.
 */
export const isUnknownRpcMethod = (error: unknown): boolean =>
  /rpc: can't find (?:method|service) [^"]*$/.test(errorMessageOf(error))
