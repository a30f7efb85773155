/**
 * ACL.Login and ACL.Logout: a token for what an outside identity provider says, and its end.
 *
 * A login runs in the datacenter that is named, with its auth methods; a global token comes from the primary's. It needs no
 * token, and an identity provider may be asked about each: so the number of logins at one time is limited, and clients take
 * turns.
 *
 * Source: docs/protocol/rpc.md §10 "Login".
 */
import {
  type AuthMethod,
  aclError,
  authMethod,
  bindIdentity,
  httpsTransport,
  isExpired,
  loginToken,
  matchingRules,
} from '#acl'
import { type Clock, networkOf } from '#base'
import { type ACLAuthMethod, ACLLoginRequest, ACLLogoutRequest, ACLToken, bool } from '#codec'
import { writeOperation } from '../operation.ts'
import { type TurnLimits, Turns } from '../turns.ts'
import { objectsForToken, requireTokens } from './common.ts'

/** How many logins through one auth method run and wait at a time. */
export const LOGINS: TurnLimits = { running: 64, waiting: 2048 }

interface ReadyMethod {
  readonly method: AuthMethod
  readonly turns: Turns
}

/** A stored method stays the same object until it changes; what is ready for logins holds fetched keys. */
const ready = new WeakMap<ACLAuthMethod, ReadyMethod>()

function readyMethod(stored: ACLAuthMethod, clock: Clock): ReadyMethod {
  const known = ready.get(stored)
  if (known !== undefined) return known
  const refusal = () => aclError('LOGIN_UNAVAILABLE', { method: stored.Name, reason: 'too many logins wait' })
  const method = authMethod(stored, { transport: httpsTransport, clock })
  const made = { method, turns: new Turns(LOGINS, refusal) }
  ready.set(stored, made)
  return made
}

export const login = writeOperation({
  name: 'ACL.Login',
  args: ACLLoginRequest,
  reply: ACLToken,
  scope: 'datacenter',
  anyone: 'who logs in has no token yet; the auth method decides',
  async run(context, { Auth }) {
    requireTokens(context)
    const { state, random, clock, datacenter, primaryDatacenter } = context
    const name = Auth?.AuthMethod ?? ''
    const method = state.read((tx) => tx.aclAuthMethods.get(name)).value
    if (Auth === null || method === undefined) throw aclError('AUTH_METHOD_NOT_FOUND', { name })
    const { method: through, turns } = readyMethod(method, clock)
    const { shape } = through
    const identity = await turns.take(networkOf(context.remoteAddress), () =>
      through.login(Auth.BearerToken, context.signal()),
    )
    // A rule that has not arrived here is no condition of the commit, and the token would lack its grants and denials for good.
    await state.consistent()
    const { value } = await state.write((tx) => {
      // The method may have gone, or changed, while its provider was asked.
      if (tx.aclAuthMethods.get(name) !== method) throw aclError('AUTH_METHOD_NOT_FOUND', { name })
      const stored = objectsForToken(tx, context)
      const matching = matchingRules(tx.aclBindingRules.ofAuthMethod(method.Name), identity, shape)
      // Looked up one by one, each must still be there at the commit: one that was deleted a moment ago gives nothing.
      const rules = matching.flatMap(({ ID }) => tx.aclBindingRules.get(ID) ?? [])
      const links = bindIdentity(rules, identity, stored, datacenter)
      if (links === undefined) throw aclError('PERMISSION_REFUSED', { reason: '' })
      // Only the primary makes global tokens: a former one has methods for them still.
      const TokenLocality = datacenter === primaryDatacenter ? method.TokenLocality : 'local'
      const token = loginToken({ ...method, TokenLocality }, links, Auth.Meta, {
        stored,
        random,
        wallMs: clock.wallMs(),
      })
      tx.putAclToken(token)
      return token
    })
    return state.read((tx) => tx.aclTokens.get(value.AccessorID)).value ?? value
  },
})

/** Ends the token that it is called with. */
export const logout = writeOperation({
  name: 'ACL.Logout',
  args: ACLLogoutRequest,
  reply: bool,
  scope: 'datacenter',
  inPrimary: ({ Token }, { look }) => Token !== '' && look((tx) => tx.aclTokens.bySecret(Token))?.Local !== true,
  missesRecord: ({ Token }, { look }) => Token !== '' && look((tx) => tx.aclTokens.bySecret(Token)) === undefined,
  anyone: 'who has a token may end it',
  async run({ state, acl, clock }, { Token }) {
    if (!acl.enabled) throw aclError('ACL_DISABLED', {})
    await state.write((tx) => {
      const token = tx.aclTokens.bySecret(Token)
      if (token === undefined || isExpired(token, clock.wallMs())) throw aclError('LOGOUT_UNKNOWN_TOKEN', {})
      if (token.AuthMethod === '') throw aclError('PERMISSION_REFUSED', { reason: "token wasn't created via login" })
      tx.deleteAclToken(token.AccessorID)
    })
    return true
  },
})
