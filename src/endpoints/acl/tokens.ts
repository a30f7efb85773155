/**
 * ACL.Token*: operations on ACL tokens. Global tokens are written in the primary datacenter, local tokens in their own
 * datacenter.
 *
 * A token's secret is redacted unless the client presents that secret or has `acl:write`. A datacenter that joined the
 * federation by invitation only ever gets back a secret that it presented itself. Such a datacenter replicates tokens
 * in hashed form (acl/token-keys.ts).
 *
 * Source: docs/protocol/rpc.md §7, §10 "ACL".
 */
import {
  aclError,
  assertTokenDeletable,
  HIDDEN_SECRET,
  isTokenExpired,
  parseTokenAssertion,
  prepareNewToken,
  prepareTokenClone,
  prepareTokenUpdate,
  refreshAclLinks,
  replaceSecretWithVerifier,
  TOKEN_TTL_BOUNDS,
  validateAclLookupId,
} from '#acl'
import { foldCase } from '#base'
import {
  ACLToken,
  ACLTokenBatchGetRequest,
  ACLTokenBatchResponse,
  ACLTokenDeleteRequest,
  ACLTokenGetRequest,
  ACLTokenListRequest,
  ACLTokenListResponse,
  ACLTokenListStub,
  ACLTokenResponse,
  ACLTokenSetRequest,
  type PrimaryCARoots,
  string,
} from '#codec'
import type { ReadTx, WriteTx } from '#state'
import { readCARoots } from '../ca/connect-ca.ts'
import { checkCasIndex } from '../check-and-set.ts'
import { requireTemplatedPolicySupport } from '../config/consul-writes.ts'
import { type CallContext, defineReadOperation, defineWriteOperation } from '../operation.ts'
import type { AclFilteredReply, AuthorizationContext, TokenAgnosticPermissions } from '../permissions.ts'
import { expandTokenLinks } from '../token-resolver.ts'
import {
  aclLookupsForTokenWrite,
  requireAclRead,
  requireAclWrite,
  storedAuthMethodName,
  supportsLocalTokens,
} from './common.ts'
import { findTokenByCredential } from './presented-token.ts'

const BY_SECRET = 'secret'

/**
 * Returns a token as clients see it. A token that was replicated in hashed form has no secret, so its SecretID is shown
 * as `<hidden>`. Its verifier is internal and is removed.
 */
function tokenForResponse(tx: ReadTx, token: ACLToken, SecretID = token.SecretID || HIDDEN_SECRET): ACLToken {
  return { ...withCurrentLinks(tx, token), SecretID, Verifier: null }
}

const seesSecrets = ({ allows, withholdsSecrets }: TokenAgnosticPermissions): boolean =>
  allows.aclWrite() && !withholdsSecrets

/** Returns the token with the current names of its policies and roles. */
function withCurrentLinks(tx: ReadTx, token: ACLToken): ACLToken {
  return {
    ...token,
    Policies: refreshAclLinks(token.Policies, (id) => tx.aclPolicies.get(id)),
    Roles: refreshAclLinks(token.Roles, (id) => tx.aclRoles.get(id)),
  }
}

/**
 * Returns this datacenter's current identity (trust domain, store ID, CA roots), for the secondaries that replicate
 * from it.
 */
function readSourceIdentity(tx: ReadTx): PrimaryCARoots {
  const { TrustDomain, DataSet, DataOrigin, Roots } = readCARoots(tx)
  return { TrustDomain, DataSet, DataOrigin, Roots: Roots?.map(({ ID, Active }) => ({ ID, Active })) ?? null }
}

/** Without token replication, token reads are forwarded to the primary. */
const readsInPrimary = ({ acl }: AuthorizationContext): boolean => acl.enabled && !acl.replicatesTokens

/**
 * Reads a token by accessor ID or by secret. Reading by secret requires no permission. @throws HanseError ACL_NOT_FOUND
 */
export const tokenRead = defineReadOperation({
  name: 'ACL.TokenRead',
  args: ACLTokenGetRequest,
  reply: ACLTokenResponse,
  scope: 'datacenter',
  inPrimary: (_, facts) => readsInPrimary(facts),
  sourceOf: ({ SourceRoots }) => SourceRoots,
  bearer: ({ TokenIDType, Token }) => (TokenIDType === BY_SECRET ? '' : Token),
  authorize(args, permissions, facts) {
    if (args.TokenIDType !== BY_SECRET) requireAclRead(permissions, facts)
    else if (!facts.acl.enabled) throw aclError('ACL_DISABLED', {})
  },
  check(args) {
    if (args.TokenIDType !== BY_SECRET) validateAclLookupId('token', args.TokenID)
  },
  query(tx, args, context) {
    const { TokenID } = args
    const isBySecret = args.TokenIDType === BY_SECRET
    const found = isBySecret ? findTokenByCredential(tx, TokenID, context.wallMs()) : tx.aclTokens.get(TokenID)
    if (found === undefined || isTokenExpired(found, context.wallMs())) {
      throw aclError('ACL_NOT_FOUND', { subject: 'token does not exist' })
    }
    const presented = parseTokenAssertion(TokenID) === undefined ? TokenID : HIDDEN_SECRET
    const result = {
      Token: isBySecret ? tokenForResponse(tx, found, presented) : tokenForResponse(tx, found),
      SourceDatacenter: context.datacenter,
      SourceRoots: readSourceIdentity(tx),
    }
    if (!args.Expanded) return ACLTokenResponse.of(result)
    const { policies, roles } = expandTokenLinks(tx, found)
    return ACLTokenResponse.of({
      ...result,
      ExpandedPolicies: policies.length === 0 ? null : policies,
      ExpandedRoles: roles.length === 0 ? null : roles,
    })
  },
  filter(reply, permissions, args) {
    if (args.TokenIDType === BY_SECRET || reply.Token === null || seesSecrets(permissions)) {
      return { reply, filtered: false }
    }
    return { reply: { ...reply, Token: { ...reply.Token, SecretID: HIDDEN_SECRET }, Redacted: true }, filtered: false }
  },
})

/** Lists the tokens that match the filters, with their links but without the expanded rules. */
export const tokenList = defineReadOperation({
  name: 'ACL.TokenList',
  args: ACLTokenListRequest,
  reply: ACLTokenListResponse,
  scope: 'datacenter',
  inPrimary: (_, facts) => readsInPrimary(facts),
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  query(tx, given, context) {
    const args = { ...given, AuthMethod: storedAuthMethodName(tx, given.AuthMethod) }
    // If neither `IncludeLocal` nor `IncludeGlobal` is set, both local and global tokens are listed.
    const both = args.IncludeLocal === args.IncludeGlobal
    const tokens = candidates(tx, args)
      .filter(({ Local }) => both || Local === args.IncludeLocal)
      .filter((token) => matches(token, args) && !isTokenExpired(token, context.wallMs()))
      .sort((a, b) => (a.SecretID < b.SecretID ? -1 : 1))
    return ACLTokenListResponse.of({ Tokens: tokens.map((token) => ACLTokenListStub.of(tokenForResponse(tx, token))) })
  },
  filter(reply, permissions) {
    if (!permissions.withholdsSecrets) return withoutSecrets(reply, permissions)
    // Sort by accessor ID instead of by secret, because the order would leak information about the redacted secrets.
    const Tokens = globalTokens(reply.Tokens).sort((a, b) => (a.AccessorID < b.AccessorID ? -1 : 1))
    return withoutSecrets({ ...reply, Tokens }, permissions)
  },
})

type TokenConditions = Pick<ACLTokenListRequest, 'Policy' | 'Role' | 'AuthMethod' | 'ServiceName'>

function candidates(tx: ReadTx, { Policy, Role, AuthMethod }: TokenConditions): readonly ACLToken[] {
  if (Policy !== '') return tx.aclTokens.ofPolicy(Policy)
  if (Role !== '') return tx.aclTokens.ofRole(Role)
  return AuthMethod === '' ? tx.aclTokens.all() : tx.aclTokens.ofAuthMethod(AuthMethod)
}

function matches(token: ACLToken, { Role, AuthMethod, ServiceName }: TokenConditions): boolean {
  return (
    (Role === '' || (token.Roles ?? []).some(({ ID }) => ID === Role)) &&
    (AuthMethod === '' || token.AuthMethod === AuthMethod) &&
    (ServiceName === '' || (token.ServiceIdentities ?? []).some((identity) => identity.ServiceName === ServiceName))
  )
}

/** Reads tokens by accessor ID, omitting unknown IDs. */
export const tokenBatchRead = defineReadOperation({
  name: 'ACL.TokenBatchRead',
  args: ACLTokenBatchGetRequest,
  reply: ACLTokenBatchResponse,
  scope: 'datacenter',
  inPrimary: (_, facts) => readsInPrimary(facts),
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  query(tx, args, context) {
    // Deduplicate the IDs. Each token returned to an invited datacenter costs a key derivation, so that datacenter
    // could stall this server by repeating an ID.
    const found = [...new Set(args.AccessorIDs?.map(foldCase))].flatMap((accessor) => tx.aclTokens.get(accessor) ?? [])
    const living = found.filter((token) => !isTokenExpired(token, context.wallMs()))
    return ACLTokenBatchResponse.of({ Tokens: living.map((token) => withCurrentLinks(tx, token)) })
  },
  filter(reply, permissions) {
    if (permissions.member !== undefined || (permissions.withholdsSecrets && permissions.allows.aclWrite())) {
      return { reply: { ...reply, Tokens: globalTokens(reply.Tokens).map(replaceSecretWithVerifier) }, filtered: false }
    }
    const kept = withoutSecrets(reply, permissions)
    return { ...kept, reply: { ...kept.reply, Redacted: kept.reply !== reply } }
  },
})

/** Removes local tokens from a list, because other datacenters must not see them. */
function globalTokens<T extends { readonly Local: boolean }>(tokens: readonly T[] | null): T[] {
  return (tokens ?? []).filter(({ Local }) => !Local)
}

function withoutSecrets<T extends { readonly SecretID: string }, R extends { readonly Tokens: readonly T[] | null }>(
  reply: R,
  permissions: TokenAgnosticPermissions,
): AclFilteredReply<R> {
  if (seesSecrets(permissions) || (reply.Tokens ?? []).length === 0) return { reply, filtered: false }
  const Tokens = reply.Tokens?.map((token) => ({ ...token, SecretID: HIDDEN_SECRET, Verifier: null })) ?? null
  return { reply: { ...reply, Tokens }, filtered: false }
}

/** Creates a token (if `Create` is set or the accessor ID is empty) or updates an existing token. */
export const tokenSet = defineWriteOperation({
  name: 'ACL.TokenSet',
  args: ACLTokenSetRequest,
  reply: ACLToken,
  scope: 'datacenter',
  checkSent: (args, datacenter, ports) => requireTemplatedPolicySupport(ports, datacenter, args.ACLToken),
  inPrimary: ({ ACLToken: token }) => !token.Local,
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  run: (context, { ACLToken: given, Create, CAS }) =>
    write(context, (tx, dependencies) => {
      const { AccessorID, ModifyIndex } = given
      if (CAS) checkCasIndex(`token "${AccessorID}"`, tx.aclTokens.get(AccessorID), ModifyIndex)
      return Create || given.AccessorID === ''
        ? prepareNewToken(given, dependencies)
        : prepareTokenUpdate(given, dependencies)
    }),
})

/** Creates a token with the same permissions as an existing token. */
export const tokenClone = defineWriteOperation({
  name: 'ACL.TokenClone',
  args: ACLTokenSetRequest,
  reply: ACLToken,
  scope: 'datacenter',
  inPrimary: ({ ACLToken: token }, facts) => isGlobal(token.AccessorID, facts),
  missesRecord: ({ ACLToken: token }, facts) => isMissing(token.AccessorID, facts),
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  run: (context, { ACLToken: { AccessorID, Description } }) =>
    write(context, (tx, dependencies) => {
      const source = tx.aclTokens.get(AccessorID)
      if (source === undefined || isTokenExpired(source, context.wallMs()))
        throw aclError('ACL_NOT_FOUND', { subject: '' })
      return prepareTokenClone(source, Description, dependencies)
    }),
})

async function write(
  context: CallContext,
  make: (tx: WriteTx, dependencies: Parameters<typeof prepareNewToken>[1]) => ACLToken,
): Promise<ACLToken> {
  const { state, random, clock } = context
  // Call this before the transaction, because it reads the state, which is not allowed inside a write callback.
  const localTokens = supportsLocalTokens(context)
  const { value } = await state.write((tx) => {
    const stored = aclLookupsForTokenWrite(tx, context)
    const token = make(tx, { random, wallMs: clock.wallMs(), bounds: TOKEN_TTL_BOUNDS, localTokens, stored })
    if (token.SecretID !== '') tx.claimAclSecret(token.SecretID)
    tx.putAclToken(token)
    return token
  })
  return (
    state.read((tx) => {
      const token = tx.aclTokens.get(value.AccessorID)
      return token && tokenForResponse(tx, token)
    }).value ?? value
  )
}

/** Returns whether a token is global. A token that is missing locally can only be a global token of the primary. */
function isGlobal(accessor: string, { readState: look }: AuthorizationContext): boolean {
  return look((tx) => tx.aclTokens.get(accessor))?.Local !== true
}

function isMissing(accessor: string, { readState: look }: AuthorizationContext): boolean {
  return look((tx) => tx.aclTokens.get(accessor)) === undefined
}

export const tokenDelete = defineWriteOperation({
  name: 'ACL.TokenDelete',
  args: ACLTokenDeleteRequest,
  reply: string,
  scope: 'datacenter',
  inPrimary: ({ TokenID }, facts) => isGlobal(TokenID, facts),
  missesRecord: ({ TokenID }, facts) => isMissing(TokenID, facts),
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  async run({ state, permissions }, { TokenID }) {
    validateAclLookupId('token', TokenID)
    assertTokenDeletable(TokenID, permissions.accessor)
    const { value: deleted } = await state.write((tx) => tx.deleteAclToken(TokenID))
    if (!deleted) throw aclError('ACL_DELETE_NOT_FOUND', { kind: 'token' })
    return TokenID
  },
})
