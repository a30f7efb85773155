/**
 * Every configuration key: Consul's names, what Hanse does with each. See spec.ts for the form of a row.
 *
 * Source: the public configuration reference of Consul 1.21.
 */
import { DEFAULT_MAX_CONNECTIONS_PER_CLIENT, DEFAULT_TXN_MAX_BYTES } from '#api'
import { DEFAULT_CONFIGURATION } from '#ca'
import { DEFAULT_OUTPUT_BYTES } from '#checks'
import { DEFAULT_WAITS, kvs, session } from '#endpoints'
import { SERVER_PORT_LIMITS } from '#net'
import { ACL_KEYS } from './keys-acl.ts'
import { CHECK_KEYS, SERVICE_KEYS } from './keys-definitions.ts'
import { KNOWN_KEYS } from './keys-known.ts'
import { ADDRESS_KEYS, DNS_KEYS, GOSSIP_KEYS, HTTP_KEYS, TLS_KEYS } from './keys-network.ts'
import { STORE_KEYS } from './keys-store.ts'
import { WATCH_KEYS } from './keys-watches.ts'
import { always, type KeyTable, known, section, used } from './spec.ts'

const IDENTITY_KEYS: KeyTable = {
  datacenter: used('string', 'Name of the datacenter: a-z, 0-9, `-`, `_`', { default: 'dc1' }),
  primary_datacenter: used(
    'string',
    'Datacenter that has the certificate authority, and where config entries and global ACLs are written',
    { unset: 'datacenter' },
  ),
  node_name: used('string', 'Name of the node, unique in the datacenter', { unset: 'host name' }),
  node_id: used('string', 'UUID of the node', { unset: 'made once, kept in the data directory' }),
  node_meta: used('string map', 'Metadata of the node'),
  data_dir: used('string', 'Directory for state; required unless -dev'),
  server: used('bool', 'Run a server, as `-dev` does; false is refused', { default: false }),
  bootstrap: used('bool', 'The only server of its datacenter', { default: false }),
  bootstrap_expect: used('int', 'Number of servers that found the datacenter together', { default: 0 }),
  leave_on_terminate: used('bool', 'Leave on SIGTERM', { default: false }),
  rejoin_after_leave: used('bool', 'Join the known members again after a leave', { default: false }),
  pid_file: used('string', 'File for the process id'),
  auto_reload_config: used('bool', 'Reload whenever a file of the configuration, a certificate or a key changes', {
    default: false,
  }),
}

const AUTOPILOT_KEYS: KeyTable = {
  autopilot: section('What the leader does about dead servers, until `operator autopilot set-config` changes it', {
    cleanup_dead_servers: used('bool', 'Remove dead servers once enough others are alive', { default: true }),
    last_contact_threshold: used(
      'duration',
      "Kept and shown for Consul's tools; the health of a server does not depend on it",
      { default: 200 },
    ),
    max_trailing_logs: used('int', 'Likewise', { default: 250 }),
    min_quorum: used('int', 'Fewest servers that must remain when dead ones are removed', { default: 0 }),
    server_stabilization_time: used(
      'duration',
      'How long a server must have been alive, or failed, before that counts',
      { default: 10_000 },
    ),
    ...known('redundancy_zone_tag:s disable_upgrade_migration:b upgrade_version_tag:s'),
  }),
}

const JOIN_KEYS: KeyTable = {
  start_join: used('strings', 'Addresses of LAN members to join, tried once at start; a failure is logged'),
  retry_join: used(
    'strings',
    'Addresses of LAN members to join, tried until one answers and stays for `retry_interval`',
  ),
  retry_interval: used('duration', 'Longest pause between two attempts of `retry_join`; the first pauses are shorter', {
    default: 30_000,
  }),
  retry_max: used('int', 'Give up after the time that this many attempts take at `retry_interval`; 0: never', {
    default: 0,
  }),
  primary_gateways: used('strings', 'In a secondary: `host:port` of mesh gateways of the primary'),
  auto_encrypt: section('Certificates for client agents of Consul', {
    allow_tls: used('bool', 'Issue them to agents that have `auto_encrypt.tls`; turns `connect.enabled` on', {
      default: false,
    }),
    tls: always(false, 'it asks servers for the certificate of a client agent, and Hanse runs servers only'),
    ...known('dns_san:l ip_san:l'),
  }),
  connect: section('Service mesh', {
    enabled: used('bool', 'Run the service mesh: certificates, intentions, proxies', { default: true }),
    enable_mesh_gateway_wan_federation: used('bool', 'Datacenters reach each other through mesh gateways only', {
      default: false,
    }),
    ca_provider: used('string', 'Provider of the certificate authority; only `consul`, the built-in one', {
      default: DEFAULT_CONFIGURATION.Provider,
    }),
    ca_config: used(
      'any',
      'In the primary: the first configuration of its certificate authority; `connect ca set-config` changes it later. `cluster_id` names the trust domain',
      {
        secret: true,
      },
    ),
    ...known('enable_serverless_plugin:b'),
  }),
}

const LOG_KEYS: KeyTable = {
  log_level: used('string', '`trace`, `debug`, `info`, `warn`, `error`', { default: 'info', reload: true }),
  log_json: used('bool', 'Log lines as JSON', { default: false }),
  log_file: used('string', 'Log also to this file'),
  log_rotate_bytes: used('int', 'Rotate the file before it grows beyond this size; 0: no limit', { default: 0 }),
  log_rotate_duration: used('duration', 'Rotate the file when it is older than this; 0: no limit', {
    default: 86_400_000,
  }),
  log_rotate_max_files: used('int', 'Rotated files to keep; 0: all, -1: none', { default: 0 }),
  telemetry: section('Metrics', {
    prometheus_retention_time: used('duration', 'How long metrics are kept for Prometheus; `0s` turns its format off', {
      default: 0,
    }),
    statsd_address: used('string', 'Send metrics to this server of statsd (`host:port`, UDP) every 10 seconds'),
    dogstatsd_addr: used(
      'string',
      'The same for a server that knows tags: an agent of Datadog, Telegraf. Labels are tags there, not parts of names',
    ),
    dogstatsd_tags: used('strings', 'Tags of all metrics that are sent to `dogstatsd_addr`, as `env:prod`'),
    disable_hostname: used('bool', 'Leave the name of the machine out of the gauges that `statsd_address` gets', {
      default: false,
    }),
    ...known(
      'metrics_prefix:s statsite_address:s ' +
        'prefix_filter:l filter_default:b enable_host_metrics:b disable_per_tenancy_usage_metrics:b ' +
        'retry_failed_connection:b circonus_api_app:s circonus_api_token:s circonus_api_url:s circonus_broker_id:s ' +
        'circonus_broker_select_tag:s circonus_check_display_name:s circonus_check_force_metric_activation:s ' +
        'circonus_check_id:s circonus_check_instance_id:s circonus_check_search_tag:s circonus_check_tags:s ' +
        'circonus_submission_interval:s circonus_submission_url:s disable_compat_1.9:b',
    ),
  }),
}

const LIMIT_KEYS: KeyTable = {
  limits: section('Limits', {
    http_max_conns_per_client: used('int', 'HTTP connections, and gRPC connections, per client address; 0: no limit', {
      default: DEFAULT_MAX_CONNECTIONS_PER_CLIENT,
    }),
    https_handshake_timeout: used('duration', 'Time for a TLS handshake of HTTPS', { default: 5000 }),
    rpc_handshake_timeout: used('duration', 'Time for a TLS handshake on the server port', {
      default: SERVER_PORT_LIMITS.handshakeTimeoutMs,
    }),
    rpc_client_timeout: used('duration', 'Time limit of a call to another datacenter, blocking queries excepted', {
      default: DEFAULT_WAITS.callMs,
    }),
    rpc_max_conns_per_client: used(
      'int',
      'Connections to the server port per client address, or per certificate of the CA; 0: no limit',
      { default: SERVER_PORT_LIMITS.connectionsPerClient },
    ),
    kv_max_value_size: used('int', `Largest KV value, in bytes; ${kvs.MOST_VALUE_BYTES} at most`, {
      default: kvs.DEFAULT_MAX_VALUE_BYTES,
    }),
    txn_max_req_len: used('int', 'Largest transaction, in bytes', { default: DEFAULT_TXN_MAX_BYTES }),
    ...known('rpc_rate:f rpc_max_burst:i'),
    request_limits: { kind: 'object', status: 'known', keys: known('mode:s read_rate:f write_rate:f') },
  }),
  performance: section('Timing', {
    leave_drain_time: used('duration', 'How long open requests may take to finish during a leave', { default: 5000 }),
    reader_threads: used(
      'int',
      'Most threads that serve cached HTTP and DNS reads. They run from the start and whenever reads repeat, as many as memory allows; 0: none',
      { unset: 'one per additional core, up to 15, while such reads keep the server busy' },
    ),
    http_fast_path: used(
      'bool',
      "Serve simple and repeated HTTP requests without Node's HTTP parser. When false, or on an untested version of Node, Node parses every request and reader threads serve only DNS",
      { default: true },
    ),
    ...known('rpc_hold_timeout:d raft_multiplier:i grpc_keepalive_interval:d grpc_keepalive_timeout:d'),
  }),
  default_query_time: used('duration', 'How long a blocking query waits that does not say', {
    default: DEFAULT_WAITS.defaultMs,
  }),
  max_query_time: used('duration', 'Longest time that a blocking query may wait', { default: DEFAULT_WAITS.maxMs }),
  session_ttl_min: used('duration', 'Shortest TTL that a session may have', { default: session.DEFAULT_MIN_TTL_MS }),
  disable_coordinates: used(
    'bool',
    'Do not publish the network coordinate of this node: `?near=` cannot sort it, and `hanse rtt` does not know it',
    { default: false },
  ),
  disable_keyring_file: used('bool', 'Do not keep gossip keys on disk; each start begins with `encrypt`', {
    default: false,
  }),
}

const CHECK_SETTINGS: KeyTable = {
  check_update_interval: used(
    'duration',
    'Least time between two updates of the catalog for a check whose output alone has changed',
    { default: 300_000 },
  ),
  check_output_max_size: used('int', 'Longest check output that is kept, in bytes; 32768 at most', {
    default: DEFAULT_OUTPUT_BYTES,
  }),
  enable_local_script_checks: used('bool', 'Allow checks in the configuration to run programs', { default: false }),
  enable_script_checks: used(
    'bool',
    'Allow checks registered over HTTP to run programs, too: whoever may register a check can then run anything as the user of the agent',
    { default: false },
  ),
  enable_agent_tls_for_checks: used(
    'bool',
    'Checks that speak TLS show the certificate of `tls.internal_rpc` and trust its CA',
    { default: false },
  ),
  discard_check_output: used('bool', 'Do not keep the output of checks', { default: false, reload: true }),
}

/** All keys by theme, as docs/configuration.md shows them. */
export const CONFIG_THEMES: Readonly<Record<string, KeyTable>> = {
  'Datacenter and node': IDENTITY_KEYS,
  'Joining and federation': JOIN_KEYS,
  'Dead servers': AUTOPILOT_KEYS,
  'Addresses and ports': ADDRESS_KEYS,
  Gossip: GOSSIP_KEYS,
  TLS: TLS_KEYS,
  DNS: DNS_KEYS,
  'HTTP API and web interface': HTTP_KEYS,
  Store: STORE_KEYS,
  'Access control': ACL_KEYS,
  'Log and metrics': LOG_KEYS,
  'Limits and timing': LIMIT_KEYS,
  'Running health checks': CHECK_SETTINGS,
  'Watches and config entries': {
    watches: section('Programs or URLs that are called whenever a watched object changes', WATCH_KEYS, 'objects', {
      reload: true,
    }),
    config_entries: section('Config entries that the datacenter begins with', {
      bootstrap: used('any', 'Entries that the leader of the primary writes unless they exist', { reload: true }),
    }),
  },
}

/** All keys; `CONFIG_KEYS.ports.keys.http` is a row. */
export const CONFIG_KEYS: KeyTable = {
  ...Object.assign({}, ...Object.values(CONFIG_THEMES)),
  service: section('A service', SERVICE_KEYS, 'objects', { reload: true }),
  services: section('Services', SERVICE_KEYS, 'objects', { reload: true }),
  check: section('A check', CHECK_KEYS, 'objects', { reload: true }),
  checks: section('Checks', CHECK_KEYS, 'objects', { reload: true }),
  ...KNOWN_KEYS,
}
