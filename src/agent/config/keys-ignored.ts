/**
 * Consul configuration keys that Hanse ignores. They are accepted with a warning, so that the same file works for
 * Consul and Hanse during a migration.
 *
 * No ignored key controls access, encryption or verification. A security-related key is either implemented, or declared
 * with `fixedValueKey()`. That declaration gives the value that Hanse always uses, and the reason why the server
 * rejects other values.
 *
 * Source: the public configuration reference of Consul 1.21 and its pages on older versions.
 */
import { type ConfigKeyTable, fixedValueKey, ignoredKeys, ignoredSection } from './spec.ts'

export const IGNORED_CONSUL_CONFIG_KEYS: ConfigKeyTable = {
  ...ignoredKeys(
    'advertise_addr_ipv4:s advertise_addr_ipv6:s advertise_addr_wan_ipv4:s advertise_addr_wan_ipv6:s ' +
      'auto_reload_config_coalesce_interval:d ' +
      'disable_anonymous_signature:b disable_host_node_id:b disable_http_unprintable_char_filter:b ' +
      'disable_update_check:b discovery_max_stale:d ' +
      'enable_central_service_config:b enable_debug:b ' +
      'experiments:l license_path:s ' +
      'non_voting_server:b partition:s primary_gateways_interval:d protocol:i ' +
      'raft_prevote_disabled:b raft_protocol:i raft_snapshot_interval:d raft_snapshot_threshold:i ' +
      'raft_trailing_logs:i read_replica:b segment:s ' +
      'server_name:s server_rejoin_age_max:d ' +
      'tls_prefer_server_cipher_suites:b ui_content_path:s ui_dir:s ' +
      'use_streaming_backend:b version:s snapshot_agent:any audit:any',
  ),
  disable_remote_exec: fixedValueKey(true),
  encrypt_verify_incoming: fixedValueKey(true),
  encrypt_verify_outgoing: fixedValueKey(true),
  auto_config: ignoredSection({
    ...ignoredKeys('enabled:b intro_token:s intro_token_file:s server_addresses:l dns_sans:l ip_sans:l'),
    authorization: ignoredSection({
      ...ignoredKeys('enabled:b'),
      static: ignoredSection(
        ignoredKeys(
          'allow_reuse:b claim_assertions:l claim_mappings:m list_claim_mappings:m jwt_supported_algs:l ' +
            'bound_audiences:l bound_issuer:s expiration_leeway:d not_before_leeway:d clock_skew_leeway:d jwks_url:s ' +
            'jwks_ca_cert:s oidc_discovery_url:s oidc_discovery_ca_cert:s jwt_validation_pub_keys:l',
        ),
      ),
    }),
  }),
  cache: ignoredSection(ignoredKeys('entry_fetch_max_burst:i entry_fetch_rate:f')),
  cloud: ignoredSection(
    ignoredKeys('resource_id:s client_id:s client_secret:s hostname:s auth_url:s scada_address:s management_token:s'),
  ),
  raft_boltdb: ignoredSection(ignoredKeys('no_freelist_sync:b NoFreelistSync:b')),
  raft_logstore: ignoredSection({
    ...ignoredKeys('backend:s disable_log_cache:b'),
    verification: ignoredSection(ignoredKeys('enabled:b interval:d')),
    boltdb: ignoredSection(ignoredKeys('no_freelist_sync:b')),
    wal: ignoredSection(ignoredKeys('segment_size_mb:i')),
  }),
  reporting: ignoredSection({ license: ignoredSection(ignoredKeys('enabled:b')) }),
  rpc: ignoredSection(ignoredKeys('enable_streaming:b')),
  segments: ignoredSection(ignoredKeys('name:s bind:s port:i advertise:s rpc_listener:b'), 'objects'),
  xds: ignoredSection(ignoredKeys('update_max_per_second:f')),
}
