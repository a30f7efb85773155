/**
 * Recognizes the ACL errors of Hanse and Consul servers. Only their texts are the same in both.
 */
import { errorMessageOf, isAclNotFound } from '#base'

/** Whether a server rejected the call's token, or found it insufficient. */
export function isDenial(error: unknown): boolean {
  return errorMessageOf(error).includes('Permission denied') || isAclNotFound(error)
}
