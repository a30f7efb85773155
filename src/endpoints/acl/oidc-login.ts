/**
 * ACL.OIDC*: single sign-on. A client requests the identity provider's URL, sends the user's browser there, and
 * exchanges the authorization code for a token. The two requests may reach different servers of the datacenter.
 */
import { type AuthMethod, aclError, OIDC_STATE_KEY_BYTES } from '#acl'
import {
  ACLAuthMethodListRequest,
  ACLOIDCAuthMethodListResponse,
  ACLOIDCAuthURLRequest,
  ACLOIDCAuthURLResponse,
  ACLOIDCCallbackRequest,
  ACLToken,
} from '#codec'
import { type CallContext, defineCallOperation, defineReadOperation, defineWriteOperation } from '../operation.ts'
import { sortedByName } from './common.ts'
import { logIn, withAuthMethod } from './login.ts'

/** The name, in the `trustSecrets` table, of the key that seals pending logins. That table is not replicated. */
const STATE_KEY = 'oidc-state-key'
const MAX_KEY_CHARACTERS = 160
const PUBLIC_REASON = 'a client that logs in has no token yet; the identity provider authenticates it'

/** Returns the datacenter's key, which its first login creates. */
async function stateKey({ state, random }: CallContext): Promise<string> {
  const known = state.read((tx) => tx.trustSecrets.get(STATE_KEY)).value
  if (known !== undefined) return known
  const { value } = await state.write((tx) => {
    const key = tx.trustSecrets.get(STATE_KEY) ?? random.bytes(OIDC_STATE_KEY_BYTES).toString('base64')
    tx.putTrustSecret(STATE_KEY, key)
    return key
  })
  return value
}

function oidcLoginOf({ name, oidc }: AuthMethod) {
  if (oidc) return oidc()
  throw aclError('LOGIN_INVALID', { problem: `auth method "${name}" does not have the type oidc` })
}

export const oidcAuthMethodList = defineReadOperation({
  name: 'ACL.OIDCAuthMethodList',
  args: ACLAuthMethodListRequest,
  reply: ACLOIDCAuthMethodListResponse,
  scope: 'datacenter',
  publicReason: 'a login page shows these names to users who have no token yet',
  query: (tx) =>
    ACLOIDCAuthMethodListResponse.of({
      AuthMethods: sortedByName(tx.aclAuthMethods.all())
        .filter(({ Type }) => Type === 'oidc')
        .map(({ Name, DisplayName }) => ({ Name, DisplayName })),
    }),
})

export const oidcAuthUrl = defineCallOperation({
  name: 'ACL.OIDCAuthURL',
  args: ACLOIDCAuthURLRequest,
  reply: ACLOIDCAuthURLResponse,
  scope: 'datacenter',
  publicReason: PUBLIC_REASON,
  run: async (context, { Auth }) =>
    withAuthMethod(context, Auth.AuthMethod, { authenticates: false }, async (instance) => {
      const login = await oidcLoginOf(instance)
      return { AuthURL: await login.begin(Auth, await stateKey(context), context.random) }
    }),
})

export const oidcCallback = defineWriteOperation({
  name: 'ACL.OIDCCallback',
  args: ACLOIDCCallbackRequest,
  reply: ACLToken,
  scope: 'datacenter',
  publicReason: PUBLIC_REASON,
  run: (context, { Auth }) =>
    logIn(context, Auth.AuthMethod, async (instance) => {
      const login = await oidcLoginOf(instance)
      const method = instance.name
      // The key omits the end of the reason, where Entra ID puts a timestamp.
      const onRejection = (reason: string) =>
        context.limitedLog.warn(
          `OIDC ${method} ${reason.slice(0, MAX_KEY_CHARACTERS)}`,
          'the identity provider rejected a request',
          { method, reason },
        )
      return login.complete(Auth, await stateKey(context), context.log, onRejection)
    }),
})
