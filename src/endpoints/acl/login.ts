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
  explainUnboundLogin,
  httpsTransport,
  isPodBindingRule,
  isServiceAccountBindingRule,
  isTokenExpired,
  type LoginIdentity,
  matchingBindingRules,
  TOKEN_RENEWAL_META_KEY,
} from '#acl'
import { type Clock, clientNetworkKey, SECOND_MS, sleep } from '#base'
import {
  ACCEPTS_LOCAL_LOGIN_META_KEY,
  type ACLAuthMethod,
  type ACLBindingRule,
  ACLLoginParams,
  ACLLoginRequest,
  ACLLogoutRequest,
  ACLToken,
  bool,
  NAMESPACED_LOGIN_META_KEY,
} from '#codec'
import { FairSemaphore, type SemaphoreLimits } from '../fair-semaphore.ts'
import { type CallContext, defineWriteOperation } from '../operation.ts'
import { hasWriteFence, requireNoWriteFence } from '../write-fence.ts'
import { aclLookupsForTokenWrite, requireLocalTokenSupport } from './common.ts'
import { isLoginDeniedAfterCompromise } from './compromise-cutoff.ts'

/** Limits on running and queued logins per auth method. */
export const LOGIN_CONCURRENCY_LIMITS: SemaphoreLimits = { running: 64, waiting: 2048 }
/** People log in rarely, and a provider blocks a client application that sends it many requests. */
export const OIDC_CONCURRENCY_LIMITS: SemaphoreLimits = { running: 8, waiting: 64 }
/**
 * An OIDC request that authenticates nobody keeps its slot for this long after its response, which limits the rate of such
 * requests. A quota for each address would instead lock out all clients behind the same proxy or client agent. Workloads'
 * auth methods have no pause, because one tenant's failing pods would delay the start of all others.
 */
const ANONYMOUS_PAUSE_MS = SECOND_MS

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
  const limits = method.oidc ? OIDC_CONCURRENCY_LIMITS : LOGIN_CONCURRENCY_LIMITS
  const made = { method, turns: new FairSemaphore(limits, refusal) }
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

/**
 * Runs `use` with an auth method, within the method's limits.
 *
 * @param authenticates - whether `use` succeeds only for a client with a valid credential
 * @throws HanseError AUTH_METHOD_NOT_FOUND, LOCAL_TOKENS_DISABLED, LOGIN_UNAVAILABLE
 */
export function withAuthMethod<T>(
  context: CallContext,
  name: string,
  { authenticates }: { readonly authenticates: boolean },
  use: (instance: AuthMethod, stored: ACLAuthMethod) => Promise<T>,
): Promise<T> {
  requireLocalTokenSupport(context)
  const stored = context.state.read((tx) => tx.aclAuthMethods.get(name)).value
  if (stored === undefined) throw aclError('AUTH_METHOD_NOT_FOUND', { name })
  const { method, turns } = getOrCreateAuthMethod(stored, context.clock)
  const { promise, resolve, reject } = Promise.withResolvers<T>()
  const holdSlot = async () => {
    try {
      resolve(await use(method, stored))
      if (authenticates) return
    } catch (error) {
      reject(error)
    }
    if (method.oidc) await sleep(context.clock, ANONYMOUS_PAUSE_MS)
  }
  turns.run(clientNetworkKey(context.remoteAddress), holdSlot).catch(reject)
  return promise
}

interface VerifiedLogin extends Pick<ACLLoginParams, 'Meta'> {
  readonly identity: LoginIdentity
  readonly BearerToken?: string
}

/** Verifies a client's identity with an auth method, and stores the token that the method's binding rules grant. */
export async function logIn(
  context: CallContext,
  name: string,
  verify: (instance: AuthMethod) => Promise<VerifiedLogin>,
): Promise<ACLToken> {
  const { state, random, clock, datacenter, primaryDatacenter } = context
  const verified = await withAuthMethod(context, name, { authenticates: true }, async (instance, method) => ({
    instance,
    method,
    ...(await verify(instance)),
  }))
  const { instance, method, identity, Meta, BearerToken = '' } = verified
  // Catch up with the store first. The commit cannot detect a binding rule that this server has not seen yet, so the
  // token would permanently lack that rule's grants and denials.
  await state.consistent()
  const { value } = await state.write((tx) => {
    // The auth method may have been changed or deleted during the call to its provider.
    if (tx.aclAuthMethods.get(name) !== method) throw aclError('AUTH_METHOD_NOT_FOUND', { name })
    const stored = aclLookupsForTokenWrite(tx, context)
    const all = tx.aclBindingRules.ofAuthMethod(method.Name)
    const hasQualifiedNames = Meta?.[NAMESPACED_LOGIN_META_KEY] === 'true'
    const tried = hasQualifiedNames ? namespacedRules(name, all, identity) : all
    const matching = matchingBindingRules(tried, identity, instance.schema)
    // Read each binding rule by ID, so that the commit succeeds only if the rule still exists. A rule that was just
    // deleted must grant nothing.
    const rules = matching.flatMap(({ ID }) => tx.aclBindingRules.get(ID) ?? [])
    const links = applyBindingRules(rules, identity, stored, datacenter)
    if (links === undefined) {
      // The client learns nothing of the binding rules, so the log has to explain the denial.
      const { Subject: subject, Name: user } = identity.user ?? {}
      const explanation = explainUnboundLogin(tried, rules, identity)
      context.limitedLog.warn(
        `unbound login ${name} ${subject ?? explanation.values}`,
        'denied a login, because no binding rule grants anything',
        { method: name, subject, user: user || undefined, ...explanation },
      )
      throw aclError('PERMISSION_REFUSED', { reason: '' })
    }
    // Only the primary issues global tokens. A former primary may still have auth methods with global locality.
    const isLocal =
      datacenter !== primaryDatacenter || (Meta?.[ACCEPTS_LOCAL_LOGIN_META_KEY] === 'true' && hasWriteFence(tx))
    const TokenLocality = isLocal ? 'local' : method.TokenLocality
    if (TokenLocality === 'global') requireNoWriteFence(tx, datacenter)
    const isRenewal = Meta?.[TOKEN_RENEWAL_META_KEY] === 'true'
    const meta = isRenewal ? addPodToRenewalMeta(Meta, identity) : Meta
    const dependencies = { stored, random, wallMs: clock.wallMs() }
    const fresh = buildLoginToken(
      { ...method, TokenLocality },
      { ...links, LoginUser: identity.user ?? null },
      meta,
      dependencies,
    )
    if (isLoginDeniedAfterCompromise(tx, method, BearerToken, fresh)) {
      const reason = `the auth method or one of its binding rules predates a compromise, so the auth method cannot issue privileged tokens. Review the auth method and its binding rules, then run \`hanse federation exposed -datacenter ${datacenter} -keep\``
      throw aclError('LOGIN_REFUSED', { method: method.Name, reason })
    }
    const token = isRenewal ? chooseRenewalToken(fresh, identity, dependencies) : fresh
    tx.putAclToken(token)
    return token
  })
  return state.read((tx) => tx.aclTokens.get(value.AccessorID)).value ?? value
}

export const login = defineWriteOperation({
  name: 'ACL.Login',
  args: ACLLoginRequest,
  reply: ACLToken,
  scope: 'datacenter',
  publicReason: 'a client that logs in has no token yet; the auth method authenticates it',
  run(context, { Auth }) {
    const { AuthMethod, BearerToken, Meta } = Auth ?? ACLLoginParams.of({})
    return logIn(context, AuthMethod, async (instance) => ({
      identity: await instance.login(BearerToken, context.signal()),
      Meta,
      BearerToken,
    }))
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
