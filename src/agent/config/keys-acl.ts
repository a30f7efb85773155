/**
 * Keys of access control, with those from before the `acl` section: they restrict access, so they are in force.
 *
 * Source: the public configuration reference of Consul 1.21, and its pages on versions before 1.4.
 */
import { always, type KeyTable, known, section, used } from './spec.ts'

const old = (kind: 'string' | 'bool' | 'duration', key: string, secret = false) =>
  used(kind, `Old: \`${key}\``, secret ? { secret } : {})

export const ACL_KEYS: KeyTable = {
  acl: section('Access control', {
    enabled: used('bool', 'Enforce ACLs', { default: false }),
    default_policy: used('string', '`allow` or `deny`', { default: 'allow' }),
    down_policy: used('string', '`allow`, `deny`, `extend-cache` or `async-cache`', { default: 'extend-cache' }),
    token_ttl: used(
      'duration',
      'How long a token is cached that the primary was asked about, with its policies and roles',
      {
        default: 30_000,
      },
    ),
    policy_ttl: used('duration', 'Likewise; the shortest of the three is in force'),
    role_ttl: used('duration', 'Likewise; the shortest of the three is in force'),
    enable_token_replication: used('bool', 'Copy tokens from the primary', { default: false }),
    enable_token_persistence: used('bool', 'Keep tokens that were set over HTTP when the agent restarts', {
      default: false,
    }),
    enable_key_list_policy: used('bool', 'Listing keys needs the policy `list`, not just `read`', { default: false }),
    tokens: section('Tokens of the agent', {
      initial_management: used('string', 'Secret of the first management token', { secret: true }),
      replication: used('string', 'For replication, in a secondary', { secret: true }),
      default: used('string', 'For requests that bring no token', { secret: true }),
      dns: used('string', 'For DNS', { secret: true }),
      master: old('string', 'acl.tokens.initial_management', true),
      agent_recovery: used(
        'string',
        'Opens this agent alone, also while no token can be checked: `agent:write` here, `node:read` on all members, and the decision which primary is followed. `recovery.token` in the data directory is another one, made at each start',
        { secret: true },
      ),
      agent_master: old('string', 'acl.tokens.agent_recovery', true),
      ...known('agent:s config_file_service_registration:s managed_service_provider:any'),
    }),
    msp_disable_bootstrap: always(false, 'a first token can always be made where there is none: set one'),
  }),
  acl_datacenter: used(
    'string',
    'Old name of `primary_datacenter`, which also turns ACLs on unless `acl.enabled` is false',
  ),
  acl_default_policy: old('string', 'acl.default_policy'),
  acl_down_policy: old('string', 'acl.down_policy'),
  acl_enable_key_list_policy: old('bool', 'acl.enable_key_list_policy'),
  acl_master_token: old('string', 'acl.tokens.initial_management', true),
  acl_replication_token: used(
    'string',
    'Old name of `acl.tokens.replication`, which also turns `acl.enable_token_replication` on',
    {
      secret: true,
    },
  ),
  acl_token: old('string', 'acl.tokens.default', true),
  acl_ttl: old('duration', 'acl.token_ttl'),
  enable_acl_replication: old('bool', 'acl.enable_token_replication'),
  acl_enforce_version_8: always(true),
  acl_agent_master_token: old('string', 'acl.tokens.agent_recovery', true),
  ...known('acl_agent_token:s'),
  default_intention_policy: used('string', '`allow` or `deny` between services without an intention', {
    unset: '`acl.default_policy`, or `allow` without ACLs',
  }),
}
