/**
 * Asks a server for the policies of a token: with one call to a Hanse server, or with the calls that Consul's agents
 * make.
 *
 * Source: docs/protocol/rpc.md §10 "ACL".
 */

import { ANONYMOUS_SECRET, aclError, expandToken, policiesForDatacenter } from '#acl'
import { isUnknownRpcMethod } from '#base'
import {
  ACLPolicyBatchGetRequest,
  ACLRoleBatchGetRequest,
  ACLTokenGetRequest,
  DCSpecificRequest,
  ResolvedToken,
} from '#codec'
import { policyResolve } from '../acl/policies.ts'
import { roleResolve } from '../acl/roles.ts'
import { tokenRead } from '../acl/tokens.ts'
import { resolveToken } from '../operator/client-agents.ts'
import type { ServerLink } from './server-link.ts'

/**
 * @param own - whether the calls may use the capacity that is reserved for the agent
 * @throws HanseError ACL_NOT_FOUND, ACL_DISABLED; the link's errors
 */
export async function lookUpToken(
  link: ServerLink,
  datacenter: string,
  secret: string,
  own: boolean,
): Promise<ResolvedToken> {
  try {
    if (!link.isPlain) return await link.lookup(resolveToken, DCSpecificRequest.of({ Token: secret }), own)
  } catch (error) {
    if (!isUnknownRpcMethod(error)) throw error
  }
  return lookUpInSteps(link, datacenter, secret || ANONYMOUS_SECRET, own)
}

async function lookUpInSteps(link: ServerLink, Datacenter: string, secret: string, own: boolean) {
  const common = { Datacenter, Token: secret, AllowStale: true }
  const query = ACLTokenGetRequest.of({ ...common, TokenID: secret, TokenIDType: 'secret' })
  const { Token: token } = await link.lookup(tokenRead, query, own)
  if (token === null) throw aclError('ACL_NOT_FOUND', { subject: '' })
  const RoleIDs = (token.Roles ?? []).map(({ ID }) => ID)
  const roles =
    RoleIDs.length === 0
      ? []
      : ((await link.lookup(roleResolve, ACLRoleBatchGetRequest.of({ ...common, RoleIDs }), own)).Roles ?? [])
  const PolicyIDs = [...new Set([token, ...roles].flatMap(({ Policies }) => Policies ?? []).map(({ ID }) => ID))]
  const linked =
    PolicyIDs.length === 0
      ? []
      : ((await link.lookup(policyResolve, ACLPolicyBatchGetRequest.of({ ...common, PolicyIDs }), own)).Policies ?? [])
  const { policies } = expandToken(token, {
    policy: (id) => linked.find(({ ID }) => ID === id),
    role: (id) => roles.find(({ ID }) => ID === id),
  })
  return ResolvedToken.of({
    AccessorID: token.AccessorID,
    Policies: policiesForDatacenter(policies, Datacenter),
    ExpiresAtMs: token.ExpirationTime === null ? 0 : Math.max(0, Date.parse(token.ExpirationTime)),
    Local: token.Local,
  })
}
