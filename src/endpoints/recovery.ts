/**
 * The agent's recovery tokens: known to it alone, for the hour when no other token can be checked. They open this agent and show its
 * members. Those of its files also decide which primary its datacenter follows (api/routes/federation.ts). To anybody else they are no
 * tokens.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { compileAuthorizer, type PolicyRules } from '#acl'
import type { AclPort } from './acl-port.ts'
import { Rights } from './rights.ts'

/**
 * The rights that a token has as one of the agent's recovery tokens; undefined when it is another one.
 *
 * @param among - which of them count
 */
export function recoveryRights(
  acl: AclPort,
  secret: string,
  among: 'tokens' | 'ofFiles' = 'tokens',
): Rights | undefined {
  const { node = '', [among]: tokens = [] } = acl.enabled && secret !== '' ? (acl.recovery?.() ?? {}) : {}
  const asked = digest(secret)
  if (!tokens.some((token) => token !== '' && timingSafeEqual(digest(token), asked))) return undefined
  const rules: PolicyRules = {
    scalars: new Map(),
    named: [
      { resource: 'agent', name: node, prefix: false, policy: 'write' },
      { resource: 'node', name: '', prefix: true, policy: 'read' },
    ],
  }
  return new Rights('agent-recovery', compileAuthorizer([rules], { defaultPolicy: 'deny' }), 'agent-recovery', true)
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
