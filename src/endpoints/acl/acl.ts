/**
 * ACL.*: all operations on tokens, policies, roles, auth methods and binding rules.
 */
export {
  authMethodDelete,
  authMethodList,
  authMethodRead,
  authMethodSet,
  bindingRuleDelete,
  bindingRuleList,
  bindingRuleRead,
  bindingRuleSet,
} from './auth-methods.ts'
export { authorize, bootstrapTokens, replicationStatus } from './bootstrap.ts'
export { login, logout } from './login.ts'
export { oidcAuthMethodList, oidcAuthUrl, oidcCallback } from './oidc-login.ts'
export { policyBatchRead, policyDelete, policyList, policyRead, policyResolve, policySet } from './policies.ts'
export { preview } from './preview.ts'
export { roleBatchRead, roleDelete, roleList, roleRead, roleResolve, roleSet } from './roles.ts'
export { tokenBatchRead, tokenClone, tokenDelete, tokenList, tokenRead, tokenSet } from './tokens.ts'
