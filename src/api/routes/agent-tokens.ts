/**
 * /v1/agent/token: sets the agent's own ACL tokens at runtime.
 */
import { aclError } from '#acl'
import { string, struct } from '#codec'
import type { AgentBackend } from '../agent-backend.ts'
import { apiError } from '../errors.ts'
import { EMPTY_RESPONSE } from '../http/response.ts'
import type { Route } from '../http/route.ts'
import { aclWriteHandler } from './acl-bodies.ts'
import { agentAclChecks, withConsistentAclCheck } from './agent-acl.ts'
import { setAuditTarget } from './agent-audit.ts'
import type { RouteContext } from './read-route.ts'

const TokenBody = struct('agentToken', { Token: string })

/** Maps Consul's legacy names of the agent's tokens to their current names. */
const OLD_NAMES: ReadonlyMap<string, string> = new Map([
  ['acl_token', 'default'],
  ['acl_agent_token', 'agent'],
  ['acl_agent_master_token', 'agent_recovery'],
  ['agent_master', 'agent_recovery'],
  ['acl_replication_token', 'replication'],
])

/**
 * Returns the route that sets an agent token.
 * @param set - stores the token, and returns false for a kind of token that does not exist
 */
export function agentTokenRoutes(
  context: RouteContext,
  agent: AgentBackend,
  set: (kind: string, token: string) => boolean,
): Route[] {
  const handler = aclWriteHandler(context, { kind: TokenBody, name: 'Request' }, async (request, { Token }) => {
    if (!context.endpoints.acl.enabled) throw aclError('ACL_DISABLED', {})
    const kind = OLD_NAMES.get(request.rest) ?? request.rest
    if (!set(kind, Token)) throw apiError('AGENT_TOKEN_UNKNOWN', { kind: request.rest })
    setAuditTarget(request, { kind, cleared: Token === '' })
    return EMPTY_RESPONSE
  })
  const methods = { PUT: withConsistentAclCheck(context, agentAclChecks(agent).agentWrite, handler) }
  return [{ pattern: '/v1/agent/token/', methods, rejectsParams: 'nothing' }]
}
