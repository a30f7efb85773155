/**
 * Access control lists: rules, the authorizer, identities, validation of ACL objects, and login. No storage or routing.
 */
export {
  type AuthMethod,
  createAuthMethod,
  identitySchemaOf,
  prepareAuthMethod,
  withoutMethodSecrets,
} from './auth-methods.ts'
export type { Access, Authorizer, DefaultPolicy, ReadCoverage } from './authorizer.ts'
export { AuthorizerCache } from './authorizer-cache.ts'
export { applyBindingRules, type BindType, type LoginIdentity, matchingRules, prepareBindingRule } from './bindings.ts'
export {
  anonymousToken,
  BOOTSTRAP_DESCRIPTION,
  builtinPolicies,
  builtinPolicyById,
  globalManagementPolicy,
  INITIAL_MANAGEMENT_DESCRIPTION,
  managementToken,
} from './builtin.ts'
export { ANONYMOUS_ACCESSOR, ANONYMOUS_SECRET, GLOBAL_MANAGEMENT_ID, isUuid } from './builtin-ids.ts'
export { checkIdentities } from './check-identities.ts'
export { compileAuthorizer, manageAll, mergeRules } from './compile-authorizer.ts'
export { aclError } from './errors.ts'
export { policyHash, roleHash, tokenHash } from './hashes.ts'
export { httpsTransport } from './http-transport.ts'
export { syntheticPolicy } from './identities.ts'
export { KUBERNETES_IDENTITY_SCHEMA, serviceAccountIdentity } from './kubernetes-login.ts'
export { buildLoginToken } from './login-token.ts'
export { gatewayKeysAclResource } from './names.ts'
export {
  isPodBindingRule,
  isServiceAccountBindingRule,
  POD_POLICY_NAME,
  podPolicies,
  SERVICE_ACCOUNT_BIND_NAME,
} from './pod-binding.ts'
export { checkPolicyDelete, preparePolicy, prepareRole } from './prepare-policy.ts'
export {
  checkBootstrapSecret,
  checkTokenDelete,
  EXPIRATION_BOUNDS,
  formatGoTimestamp,
  prepareChangedToken,
  prepareNewToken,
  prepareTokenClone,
} from './prepare-token.ts'
export { policyRemovalGrantsAccess } from './privilege-escalation.ts'
export { chooseRenewalToken, RENEWAL_LOGIN_META, renewalLoginMeta } from './renewed-token.ts'
export {
  expandToken,
  HIDDEN_SECRET,
  isExpired,
  linksWithCurrentNames,
  type PolicyAndRoleLookup,
  policiesForDatacenter,
} from './resolve.ts'
export { type PolicyRules, parseRules } from './rules.ts'
export { type AclObjectLookup, checkLookupId } from './stored-objects.ts'
export { checkTemplateVariables, templatedPolicies, templatedPolicy } from './templated-policies.ts'
export { assertionExpiry, createTokenAssertion, isValidTokenAssertion, parseAssertion } from './token-assertion.ts'
export { hashedToken, isGuessableSecret, signWithToken, tokenPublicKey, verifyTokenSignature } from './token-keys.ts'
