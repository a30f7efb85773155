/**
 * Validates the names of ACL objects.
 *
 * Source: the public ACL API reference; error messages as in test/vectors/http-acl.json.
 */

const POLICY_NAME = /^[A-Za-z0-9\-_]+(?:\/[A-Za-z0-9\-_]*)?$/
const OBJECT_NAME = /^[A-Za-z0-9\-_]+$/
const IDENTITY_NAME = /^[a-z0-9](?:[a-z0-9\-_]*[a-z0-9])?$/
const MAX_POLICY_NAME_LENGTH = 128
const MAX_ROLE_NAME_LENGTH = 256
const MAX_AUTH_METHOD_NAME_LENGTH = 128
const MAX_IDENTITY_NAME_LENGTH = 256

/** Returns the problem with a policy name, or undefined if it is valid. */
export function policyNameProblem(name: string): string | undefined {
  if (name === '') return 'no Name is set'
  if (!POLICY_NAME.test(name)) {
    return "invalid Name. Only alphanumeric characters, a single '/', '-' and '_' are allowed"
  }
  return lengthProblem(name, MAX_POLICY_NAME_LENGTH)
}

export function roleNameProblem(name: string): string | undefined {
  return objectNameProblem(name, MAX_ROLE_NAME_LENGTH)
}

export function authMethodNameProblem(name: string): string | undefined {
  return objectNameProblem(name, MAX_AUTH_METHOD_NAME_LENGTH)
}

/**
 * Whether a service or node identity name is valid. The character set is restricted because these names are inserted
 * into ACL rules and certificates.
 */
export function isValidIdentityName(name: string): boolean {
  return name.length <= MAX_IDENTITY_NAME_LENGTH && IDENTITY_NAME.test(name)
}

function objectNameProblem(name: string, limit: number): string | undefined {
  if (name === '') return 'no Name is set'
  if (!OBJECT_NAME.test(name)) return "invalid Name. Only alphanumeric characters, '-' and '_' are allowed"
  return lengthProblem(name, limit)
}

function lengthProblem(name: string, limit: number): string | undefined {
  return name.length > limit ? `invalid Name. It has ${name.length} characters and the limit is ${limit}` : undefined
}

/** A `key` rule that denies exactly this name hides the private keys in config entries, even from a token that may write them. */
export const PRIVATE_KEYS_ACL_KEY = 'mesh/private-keys'

/**
 * Returns the ACL resource name that protects the private keys of a Gateway in the Helm release's namespace. A token
 * needs `service:write` on this name to get the keys. No service identity can grant that permission, because identity
 * names cannot contain a slash.
 */
export const gatewayKeysAclResource = (gateway: string): string => `${gateway}/private-keys`
