/**
 * Builds the ACL configuration from the merged configuration tree. A key in the `acl` section takes precedence over its
 * legacy equivalent.
 */
import type { ConfigTreeReader } from './read.ts'
import type { AclConfig } from './runtime.ts'
import type { ImpliedSwitches } from './switches.ts'

/** Builds the ACL settings, falling back to Consul's legacy keys if the current keys are unset. */
export function buildAclConfig(reader: ConfigTreeReader, implied: ImpliedSwitches): AclConfig {
  const named = (key: string, old: string) => (!reader.has(`acl.${key}`) && reader.has(old) ? old : `acl.${key}`)
  const intentionPolicy = reader.string('default_intention_policy')
  const enabled = reader.bool('acl.enabled', implied.acls || reader.text('acl_datacenter') !== '')
  const policyKey = named('default_policy', 'acl_default_policy')
  return {
    enabled,
    defaultPolicy: implied.acls && enabled && !reader.has(policyKey) ? 'deny' : reader.text(policyKey),
    downPolicy: reader.text(named('down_policy', 'acl_down_policy')),
    tokenTtlMs: Math.min(
      reader.durationMs(named('token_ttl', 'acl_ttl')),
      reader.durationMs('acl.policy_ttl', Number.POSITIVE_INFINITY),
      reader.durationMs('acl.role_ttl', Number.POSITIVE_INFINITY),
    ),
    enableTokenReplication: reader.bool(
      named('enable_token_replication', 'enable_acl_replication'),
      // In the legacy configuration, setting `acl_replication_token` was enough to enable replication.
      reader.text('acl_replication_token') !== '',
    ),
    enableTokenPersistence: reader.bool('acl.enable_token_persistence'),
    enableKeyListPolicy: reader.bool(named('enable_key_list_policy', 'acl_enable_key_list_policy')),
    restrictAddressClaims: reader.bool('acl.restrict_address_claims'),
    rejectUnknownFields: reader.bool('acl.reject_unknown_fields'),
    intentionPolicy: intentionPolicy === 'allow' || intentionPolicy === 'deny' ? intentionPolicy : undefined,
    tokens: tokensOf(reader),
  }
}

const OLD_TOKENS = [
  ['initial_management', 'acl.tokens.master'],
  ['initial_management', 'acl_master_token'],
  ['agent_recovery', 'acl.tokens.agent_master'],
  ['agent_recovery', 'acl_agent_master_token'],
  ['replication', 'acl_replication_token'],
  ['default', 'acl_token'],
  ['agent', 'acl_agent_token'],
] as const

function tokensOf(reader: ConfigTreeReader): Readonly<Record<string, string>> {
  const { master: _old, agent_master: _older, ...tokens } = reader.stringMap('acl.tokens')
  for (const [name, old] of OLD_TOKENS) tokens[name] ||= reader.text(old)
  return Object.fromEntries(Object.entries(tokens).filter(([, token]) => token !== ''))
}
