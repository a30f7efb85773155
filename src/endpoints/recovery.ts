/**
 * Agent recovery tokens, for use during outages in which no other token can be resolved. Only this agent knows them.
 * They grant access to this agent and its member list, and are invalid anywhere else.
 *
 * A recovery token from a configuration file also authorizes choosing the primary that the datacenter replicates from
 * (api/routes/federation.ts).
 */
import { hash, timingSafeEqual } from 'node:crypto'
import { compileAuthorizer, type PolicyRules } from '#acl'
import type { AclSettingsAndTokens } from './acl-settings.ts'
import { AclPermissions } from './permissions.ts'

/**
 * Returns the permissions of an agent recovery token, or undefined for any other token.
 *
 * @param among - `tokens` accepts every recovery token; `ofFiles` excludes a token set through the HTTP API
 */
export function recoveryTokenPermissions(
  acl: AclSettingsAndTokens,
  secret: string,
  among: 'tokens' | 'ofFiles' = 'tokens',
): AclPermissions | undefined {
  const { node = '', [among]: tokens = [] } = acl.enabled && secret !== '' ? (acl.recovery?.() ?? {}) : {}
  if (!tokens.some((token) => token !== '' && timingSafeEqual(digest(token), digest(secret)))) return undefined
  const rules: PolicyRules = {
    scalars: new Map(),
    named: [
      { resource: 'agent', name: node, prefix: false, policy: 'write' },
      { resource: 'node', name: '', prefix: true, policy: 'read' },
    ],
  }
  return new AclPermissions(
    'agent-recovery',
    compileAuthorizer([rules], { defaultPolicy: 'deny' }),
    'agent-recovery',
    true,
  )
}

function digest(text: string): Buffer {
  return hash('sha256', text, 'buffer')
}
