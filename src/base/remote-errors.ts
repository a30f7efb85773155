/**
 * Recognizes errors that RPC and HTTP carry only as text. The texts are Consul's, so they are the same in every release.
 */
import { errorMessageOf } from './errors.ts'

/** Whether an error, a response body or a command's output says that a token or another ACL object does not exist. */
export const isAclNotFound = (error: unknown): boolean => errorMessageOf(error).includes('ACL not found')

/**
 * Whether a server responded that it does not have an RPC method. Each server that forwards the error may add a prefix.
 * Only the start of the text counts: other errors quote a caller's input, which must not select a fallback.
 *
 * @param missing - "service" if the server must lack all methods of the service
 */
export const isUnknownRpcMethod = (error: unknown, missing: 'service' | '' = ''): boolean =>
  errorMessageOf(error)
    .replace(/^(?:rpc error making call: )*/, '')
    .startsWith(`rpc: can't find ${missing}`)
