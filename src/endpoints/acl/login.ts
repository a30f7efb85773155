/**
 * ACL.Login and ACL.Logout: exchange a credential of an external identity provider for a token, and delete that token.
 *
 * A login runs in the requested datacenter with that datacenter's auth methods; only the primary's auth methods issue
 * global tokens. Logins are unauthenticated and each may call the identity provider, so their concurrency is limited
 * and clients are queued fairly.
 *
 * Source: docs/protocol/rpc.md §10 "Login".
 */
import {
  type AuthMethod,
  aclError,
  addPodToRenewalMeta,
  applyBindingRules,
  buildLoginToken,
  chooseRenewalToken,
  createAuthMethod,
  httpsTransport,
  isPodBindingRule,
  isServiceAccountBindingRule,
  isTokenExpired,
  type LoginIdentity,
  matchingBindingRules,
  TOKEN_RENEWAL_META_KEY,
} from '#acl'
import { type Clock, clientNetworkKey } from '#base'
import {
  type ACLAuthMethod,
  type ACLBindingRule,
  ACLLoginRequest,
  ACLLogoutRequest,
  ACLToken,
  bool,
  NAMESPACED_LOGIN_META_KEY,
} from '#codec'
import { FairSemaphore, type SemaphoreLimits } from '../fair-semaphore.ts'
import { defineWriteOperation } from '../operation.ts'
import { requireNoWriteFence } from '../write-fence.ts'
import { aclLookupsForTokenWrite, requireLocalTokenSupport } from './common.ts'
import { isLoginDeniedAfterCompromise } from './compromise-cutoff.ts'

/** Limits on running and queued logins per auth method. */
export const LOGIN_CONCURRENCY_LIMITS: SemaphoreLimits = { running: 64, waiting: 2048 }

interface InstantiatedAuthMethod {
  readonly method: AuthMethod
  readonly turns: FairSemaphore
}

/**
 * Cache of instantiated auth methods, which hold the keys fetched from their providers. The cache key is the stored
 * record, which remains the same object until the auth method changes.
 */
const authMethodCache = new WeakMap<ACLAuthMethod, InstantiatedAuthMethod>()

function getOrCreateAuthMethod(stored: ACLAuthMethod, clock: Clock): InstantiatedAuthMethod {
  const known = authMethodCache.get(stored)
  if (known !== undefined) return known
  const refusal = () => aclError('LOGIN_UNAVAILABLE', { method: stored.Name, reason: 'too many logins are queued' })
  const method = createAuthMethod(stored, { transport: httpsTransport, clock })
  const made = { method, turns: new FairSemaphore(LOGIN_CONCURRENCY_LIMITS, refusal) }
  authMethodCache.set(stored, made)
  return made
}

/**
 * Returns the binding rules that apply to a pod whose service names are namespace-qualified.
 *
 * @throws HanseError LOGIN_REFUSED if the token cannot be bound to the pod. Failing the login makes the pod retry
 *   instead of running with a token that has no permissions.
 */
function namespacedRules(method: string, rules: readonly ACLBindingRule[], { pod }: LoginIdentity) {
  if (pod === undefined) throw aclError('LOGIN_REFUSED', { method, reason: 'it was not issued to a pod' })
  if (!rules.some(isPodBindingRule)) {
    const reason =
      'the auth method has no binding rule for pods. The controller creates this rule if global.enableConsulNamespaces is true'
    throw aclError('LOGIN_REFUSED', { method, reason })
  }
  return rules.filter((rule) => !isServiceAccountBindingRule(rule))
}

export const login = defineWriteOperation({
  name: 'ACL.Login',
  args: ACLLoginRequest,
  reply: ACLToken,
  scope: 'datacenter',
  publicReason: 'a client that logs in has no token yet; the auth method authenticates it',
  async run(context, { Auth }) {
    requireLocalTokenSupport(context)
    const { state, random, clock, datacenter, primaryDatacenter } = context
    const name = Auth?.AuthMethod ?? ''
    const method = state.read((tx) => tx.aclAuthMethods.get(name)).value
    if (Auth === null || method === undefined) throw aclError('AUTH_METHOD_NOT_FOUND', { name })
    const { method: through, turns } = getOrCreateAuthMethod(method, clock)
    const { schema: shape } = through
    const identity = await turns.run(clientNetworkKey(context.remoteAddress), () =>
      through.login(Auth.BearerToken, context.signal()),
    )
    // Catch up with the store first. The commit cannot detect a binding rule that this server has not seen yet, so the
    // token would permanently lack that rule's grants and denials.
    await state.consistent()
    const { value } = await state.write((tx) => {
      // The auth method may have been changed or deleted during the call to its provider.
      if (tx.aclAuthMethods.get(name) !== method) throw aclError('AUTH_METHOD_NOT_FOUND', { name })
      const stored = aclLookupsForTokenWrite(tx, context)
      const all = tx.aclBindingRules.ofAuthMethod(method.Name)
      const hasQualifiedNames = Auth.Meta?.[NAMESPACED_LOGIN_META_KEY] === 'true'
      const matching = matchingBindingRules(
        hasQualifiedNames ? namespacedRules(name, all, identity) : all,
        identity,
        shape,
      )
      // Read each binding rule by ID, so that the commit succeeds only if the rule still exists. A rule that was just
      // deleted must grant nothing.
      const rules = matching.flatMap(({ ID }) => tx.aclBindingRules.get(ID) ?? [])
      const links = applyBindingRules(rules, identity, stored, datacenter)
      if (links === undefined) throw aclError('PERMISSION_REFUSED', { reason: '' })
      // Only the primary issues global tokens. A former primary may still have auth methods with global locality.
      const TokenLocality = datacenter === primaryDatacenter ? method.TokenLocality : 'local'
      if (TokenLocality === 'global') requireNoWriteFence(tx, datacenter)
      const isRenewal = Auth.Meta?.[TOKEN_RENEWAL_META_KEY] === 'true'
      const meta = isRenewal ? addPodToRenewalMeta(Auth.Meta, identity) : Auth.Meta
      const dependencies = { stored, random, wallMs: clock.wallMs() }
      const fresh = buildLoginToken({ ...method, TokenLocality }, links, meta, dependencies)
      if (isLoginDeniedAfterCompromise(tx, method, Auth.BearerToken, fresh)) {
        const reason = `the auth method or one of its binding rules predates a compromise, so the auth method cannot issue privileged tokens. Review the auth method and its binding rules, then run \`hanse federation exposed -datacenter ${datacenter} -keep\``
        throw aclError('LOGIN_REFUSED', { method: method.Name, reason })
      }
      const token = isRenewal ? chooseRenewalToken(fresh, identity, dependencies) : fresh
      tx.putAclToken(token)
      return token
    })
    return state.read((tx) => tx.aclTokens.get(value.AccessorID)).value ?? value
  },
})

/** Deletes the token that the request was made with. */
export const logout = defineWriteOperation({
  name: 'ACL.Logout',
  args: ACLLogoutRequest,
  reply: bool,
  scope: 'datacenter',
  inPrimary: ({ Token }, { readState: look }) =>
    Token !== '' && look((tx) => tx.aclTokens.bySecret(Token))?.Local !== true,
  missesRecord: ({ Token }, { readState: look }) =>
    Token !== '' && look((tx) => tx.aclTokens.bySecret(Token)) === undefined,
  publicReason: 'the holder of a token may delete it',
  async run({ state, acl, clock }, { Token }) {
    if (!acl.enabled) throw aclError('ACL_DISABLED', {})
    await state.write((tx) => {
      const token = tx.aclTokens.bySecret(Token)
      if (token === undefined || isTokenExpired(token, clock.wallMs())) throw aclError('LOGOUT_UNKNOWN_TOKEN', {})
      if (token.AuthMethod === '') throw aclError('PERMISSION_REFUSED', { reason: "token wasn't created via login" })
      tx.deleteAclToken(token.AccessorID)
    })
    return true
  },
})
