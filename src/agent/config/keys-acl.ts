/**
 * The ACL configuration keys. Legacy keys that predate the `acl` section are honoured too, because ignoring them would
 * silently lift access restrictions.
 *
 * Source: the public configuration reference of Consul 1.21, and its pages on versions before 1.4.
 */
import { type ConfigKeyTable, fixedValueKey, ignoredKeys, supportedKey, supportedSection } from './spec.ts'

const old = (kind: 'string' | 'bool' | 'duration', key: string, secret = false) =>
  supportedKey(kind, `Legacy name of \`${key}\``, secret ? { secret } : {})

export const ACL_CONFIG_KEYS: ConfigKeyTable = {
  acl: supportedSection('Access control (ACLs)', {
    enabled: supportedKey('bool', 'Enforce ACLs', { default: false }),
    default_policy: supportedKey('string', 'Policy for requests that match no rule: `allow` or `deny`', {
      default: 'allow',
    }),
    down_policy: supportedKey(
      'string',
      'Policy for a token that a secondary datacenter cannot resolve without the primary, or a client agent without its servers: `allow`, `deny`, `extend-cache` or `async-cache`',
      { default: 'extend-cache' },
    ),
    token_ttl: supportedKey(
      'duration',
      'How long a secondary datacenter or a client agent caches a token that it resolved remotely, together with the token’s policies and roles',
      {
        default: 30_000,
      },
    ),
    policy_ttl: supportedKey(
      'duration',
      'Cache TTL for policies. Hanse uses the shortest of `token_ttl`, `policy_ttl` and `role_ttl`',
    ),
    role_ttl: supportedKey(
      'duration',
      'Cache TTL for roles. Hanse uses the shortest of `token_ttl`, `policy_ttl` and `role_ttl`',
    ),
    enable_token_replication: supportedKey('bool', 'Replicate tokens from the primary datacenter', { default: false }),
    enable_token_persistence: supportedKey('bool', 'Persist agent tokens set through the HTTP API across restarts', {
      default: false,
    }),
    enable_key_list_policy: supportedKey('bool', 'Require the `list` permission, not just `read`, to list keys', {
      default: false,
    }),
    reject_unknown_fields: supportedKey(
      'bool',
      'Reject every unknown field in an ACL write, and not only those that look like a restriction',
      { default: true },
    ),
    restrict_address_claims: supportedKey(
      'bool',
      'Require `mesh:write` to give a service a new `virtual` tagged address or `Destination`',
      { default: true },
    ),
    tokens: supportedSection('Tokens that the agent uses', {
      initial_management: supportedKey('string', 'Secret ID of the initial management token', { secret: true }),
      local_management: supportedKey(
        'string',
        'Secret ID of a management token that is valid only in this datacenter. Use the token to administer a secondary datacenter that joins the federation by invitation. Setting this key enables token replication',
        { secret: true },
      ),
      replication: supportedKey('string', 'Token that a secondary datacenter uses to replicate from the primary', {
        secret: true,
        reload: true,
      }),
      default: supportedKey('string', 'Token used for requests without a token', { secret: true, reload: true }),
      dns: supportedKey('string', 'Token used for DNS queries', { secret: true, reload: true }),
      master: old('string', 'acl.tokens.initial_management', true),
      agent_recovery: supportedKey(
        'string',
        'Recovery token, valid on this agent only. It works even when other tokens cannot be resolved. It permits `agent:write` on this agent, `node:read` on all members, and `hanse federation follow-primary`. At each start, the agent generates an additional recovery token and writes it to `recovery.token` in the data directory',
        { secret: true, reload: true },
      ),
      agent_master: { ...old('string', 'acl.tokens.agent_recovery', true), reload: true },
      agent: supportedKey(
        'string',
        'On a client agent: token for its node, its certificate, and deregistrations. A node identity is enough',
        { secret: true, reload: true },
      ),
      config_file_service_registration: supportedKey(
        'string',
        'On a client agent: token for the services and checks in its configuration that have no `token`',
        { secret: true, reload: true },
      ),
      ...ignoredKeys('managed_service_provider:any'),
    }),
    msp_disable_bootstrap: fixedValueKey(
      false,
      'ACL bootstrap is always possible until a management token exists; set an initial management token instead',
    ),
  }),
  acl_datacenter: supportedKey(
    'string',
    'Legacy name of `primary_datacenter`. It also enables ACLs, unless `acl.enabled` is false',
  ),
  acl_default_policy: old('string', 'acl.default_policy'),
  acl_down_policy: old('string', 'acl.down_policy'),
  acl_enable_key_list_policy: old('bool', 'acl.enable_key_list_policy'),
  acl_master_token: old('string', 'acl.tokens.initial_management', true),
  acl_replication_token: supportedKey(
    'string',
    'Legacy name of `acl.tokens.replication`. It also enables `acl.enable_token_replication`, which requires a restart',
    {
      secret: true,
      reload: true,
    },
  ),
  acl_token: { ...old('string', 'acl.tokens.default', true), reload: true },
  acl_ttl: old('duration', 'acl.token_ttl'),
  enable_acl_replication: old('bool', 'acl.enable_token_replication'),
  acl_enforce_version_8: fixedValueKey(true),
  acl_agent_master_token: { ...old('string', 'acl.tokens.agent_recovery', true), reload: true },
  acl_agent_token: { ...old('string', 'acl.tokens.agent', true), reload: true },
  default_intention_policy: supportedKey(
    'string',
    'Whether to `allow` or `deny` connections between services that match no intention',
    {
      unset: '`acl.default_policy`, or `allow` without ACLs',
    },
  ),
}
