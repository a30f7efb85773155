/**
 * The ACL settings that the endpoints of servers and of client agents take from the agent's configuration and tokens.
 */
import type { AclDownPolicy, AclSettingsAndTokens } from '#endpoints'
import type { AgentTokens } from './agent-tokens.ts'
import type { RuntimeConfig } from './config/runtime.ts'

const DOWN_POLICIES: readonly AclDownPolicy[] = ['allow', 'deny', 'extend-cache', 'async-cache']

/** @param recoveryToken - the recovery token from the data directory, or '' if there is none */
export function configuredAclSettings({ acl, nodeName }: RuntimeConfig, tokens: AgentTokens, recoveryToken: string) {
  return {
    enabled: acl.enabled,
    defaultPolicy: acl.defaultPolicy === 'deny' ? 'deny' : 'allow',
    downPolicy: DOWN_POLICIES.find((known) => known === acl.downPolicy) ?? 'extend-cache',
    intentionPolicy: acl.intentionPolicy,
    tokenTtlMs: acl.tokenTtlMs,
    keyListPolicy: acl.enableKeyListPolicy,
    restrictsAddressClaims: acl.restrictAddressClaims,
    rejectsUnknownFields: acl.rejectUnknownFields,
    recovery() {
      const all = [tokens.get('agent_recovery'), recoveryToken]
      const ofFiles = tokens.isConfigured('agent_recovery') ? all : [recoveryToken]
      return { tokens: all, ofFiles, node: nodeName }
    },
  } satisfies Partial<AclSettingsAndTokens>
}
