/**
 * The table of all configuration keys. Keys use Consul's names, and each row describes what the key does in Hanse.
 * spec.ts defines the row format.
 *
 * Source: the public configuration reference of Consul 1.21.
 */

import { DEFAULT_MAX_CONNECTIONS_PER_CLIENT } from '#api'
import { DAY_MS } from '#base'
import { DEFAULT_CA_CONFIGURATION } from '#ca'
import { DEFAULT_MAX_CHECK_OUTPUT_BYTES } from '#checks'
import {
  DEFAULT_MAX_KV_VALUE_BYTES,
  DEFAULT_MIN_SESSION_TTL_MS,
  DEFAULT_QUERY_TIMEOUTS,
  DEFAULT_TXN_MAX_BYTES,
  MAX_CONFIGURABLE_KV_VALUE_BYTES,
} from '#endpoints'
import { SERVER_PORT_LIMITS } from '#net'
import { DEFAULT_RAFT_MULTIPLIER, MAX_RAFT_MULTIPLIER } from './election-timing.ts'
import { ACL_CONFIG_KEYS } from './keys-acl.ts'
import { BACKUP_CONFIG_KEYS } from './keys-backup.ts'
import { CHECK_CONFIG_KEYS, SERVICE_CONFIG_KEYS } from './keys-definitions.ts'
import { IGNORED_CONSUL_CONFIG_KEYS } from './keys-ignored.ts'
import {
  ADDRESS_CONFIG_KEYS,
  DNS_CONFIG_KEYS,
  GOSSIP_CONFIG_KEYS,
  HTTP_CONFIG_KEYS,
  TLS_CONFIG_KEYS,
} from './keys-network.ts'
import { STORE_CONFIG_KEYS } from './keys-store.ts'
import { WATCH_CONFIG_KEYS } from './keys-watches.ts'
import { type ConfigKeyTable, ignoredKeys, supportedKey, supportedSection } from './spec.ts'

const IDENTITY_KEYS: ConfigKeyTable = {
  defaults: supportedKey(
    'string',
    'With `0.6`, a [shorthand](switches.md#the-shorthand) that turns on mTLS between servers, ACLs that deny by default, and gossip encryption, unless other keys turn them off',
  ),
  accept_kubernetes_clusters: supportedKey(
    'bool',
    'Let Kubernetes clusters attach to this server as one of their [external servers](../guides/external-servers.md). Their controllers check it; ACLs decide what they may write',
    { default: true },
  ),
  datacenter: supportedKey('string', 'Name of the datacenter, consisting of a-z, 0-9, `-` and `_`', { default: 'dc1' }),
  primary_datacenter: supportedKey(
    'string',
    'Datacenter that holds the root CA and is authoritative for config entries and global ACL objects',
    { unset: 'datacenter' },
  ),
  node_name: supportedKey('string', 'Name of the node, unique in the datacenter', { unset: 'host name' }),
  node_id: supportedKey('string', 'UUID of the node', { unset: 'generated once and stored in the data directory' }),
  node_meta: supportedKey('string map', 'Node metadata'),
  locality: supportedSection('Region and zone of the node. Services that do not set `locality` inherit it', {
    region: supportedKey('string', 'Region'),
    zone: supportedKey('string', 'Zone'),
  }),
  data_dir: supportedKey('string', 'Directory for persistent state; required except with -dev'),
  server: supportedKey(
    'bool',
    'Run as a server (implied by `-dev`). Otherwise the agent is a [client agent](../guides/client-agents.md)',
    {
      default: false,
    },
  ),
  bootstrap: supportedKey('bool', 'Bootstrap the datacenter with this single server', { default: false }),
  bootstrap_expect: supportedKey('int', 'Number of servers that bootstrap the datacenter together', { default: 0 }),
  leave_on_terminate: supportedKey(
    'bool',
    'Leave the gossip pools gracefully on SIGTERM. A client agent that leaves loses its node, services and sessions in the catalog',
    { default: false },
  ),
  skip_leave_on_interrupt: supportedKey(
    'bool',
    'On a client agent: do not leave on SIGINT. A server treats SIGINT like SIGTERM',
    { default: false },
  ),
  rejoin_after_leave: supportedKey('bool', 'Rejoin the previously known members when restarting after a leave', {
    default: false,
  }),
  pid_file: supportedKey('string', 'File to write the process ID to'),
  auto_reload_config: supportedKey(
    'bool',
    'Reload automatically when a configuration, certificate or key file changes',
    {
      default: false,
    },
  ),
}

const AUTOPILOT_KEYS: ConfigKeyTable = {
  autopilot: supportedSection(
    'Initial settings for the leader’s cleanup of dead servers; to change them later, run `hanse operator autopilot set-config`',
    {
      cleanup_dead_servers: supportedKey('bool', 'Remove dead servers once enough other servers are alive', {
        default: true,
      }),
      last_contact_threshold: supportedKey(
        'duration',
        'Stored for compatibility with Consul’s tools; does not affect server health',
        { default: 200 },
      ),
      max_trailing_logs: supportedKey(
        'int',
        'Stored for compatibility with Consul’s tools; does not affect server health',
        {
          default: 250,
        },
      ),
      min_quorum: supportedKey('int', 'Minimum number of servers that must remain when dead servers are removed', {
        default: 0,
      }),
      server_stabilization_time: supportedKey(
        'duration',
        'How long a server’s status (alive or failed) must stay unchanged before autopilot acts on it',
        { default: 10_000 },
      ),
      ...ignoredKeys('redundancy_zone_tag:s disable_upgrade_migration:b upgrade_version_tag:s'),
    },
  ),
}

const JOIN_KEYS: ConfigKeyTable = {
  start_join: supportedKey('strings', 'Addresses of LAN members to join once at startup; a failure is only logged'),
  retry_join: supportedKey(
    'strings',
    'Addresses of LAN members to join. The agent retries until a join succeeds. It then waits for `retry_interval`, and resumes retrying if no other member is alive. A client agent joins them again whenever it knows no server. A DNS name stands for all its addresses, and is resolved at each attempt, as is an entry for [cloud auto-join](cloud-auto-join.md)',
  ),
  retry_interval: supportedKey(
    'duration',
    'Maximum backoff between `retry_join` attempts; the first retries use shorter delays',
    {
      default: 30_000,
    },
  ),
  retry_max: supportedKey('int', 'Give up joining after `retry_max` × `retry_interval`; 0 retries forever', {
    default: 0,
  }),
  start_join_wan: supportedKey('strings', 'Addresses of WAN members to join once at startup; a failure is only logged'),
  retry_join_wan: supportedKey(
    'strings',
    'Addresses of servers in other datacenters, for federation without mesh gateways. The default port is that in `ports.serf_wan`. A server retries whenever it sees no live server of its primary; in a primary, of any other datacenter',
  ),
  retry_interval_wan: supportedKey('duration', 'Maximum backoff between `retry_join_wan` attempts', {
    default: 30_000,
  }),
  retry_max_wan: supportedKey(
    'int',
    'Give up the first join after `retry_max_wan` × `retry_interval_wan`, and keep running; 0 retries forever',
    { default: 0 },
  ),
  primary_gateways: supportedKey('strings', 'In a secondary datacenter: `host:port` of the primary’s mesh gateways', {
    reload: true,
  }),
  federation: supportedSection('Trust between datacenters. This section is specific to Hanse', {
    invitation_file: supportedKey(
      'string',
      'File with the invitation (the output of `hanse federation invite`) that this datacenter uses to join the federation. The invitation replaces `primary_datacenter`, `primary_gateways` and the replication token. The file may be created after the server starts, and is not needed after the join',
    ),
    outbound_only: supportedKey(
      'bool',
      'On the servers of a secondary datacenter: it accepts no connections from other datacenters, so its mesh gateways open tunnels to the primary. The servers use `HTTPS_PROXY` to reach other datacenters’ gateways',
      { default: false },
    ),
    server_ca: supportedSection(
      'In the primary datacenter: a CA that you supply to sign the certificates that servers present to other datacenters. Changes to the files take effect without a reload',
      {
        cert_file: supportedKey('string', 'CA certificate (PEM), optionally followed by its chain'),
        key_file: supportedKey('string', 'Private key of the CA certificate (PEM)'),
      },
    ),
  }),
  auto_encrypt: supportedSection('Automatic TLS certificates for client agents', {
    allow_tls: supportedKey(
      'bool',
      'On a server: issue certificates to agents that set `auto_encrypt.tls`. Implies `connect.enabled`',
      {
        default: false,
      },
    ),
    tls: supportedKey(
      'bool',
      'On a client agent: request a certificate from the servers, and renew it. It is used for RPC, and for HTTPS and gRPC unless they have a `cert_file`',
      { default: false },
    ),
    dns_san: supportedKey('strings', 'DNS names of that certificate, besides `localhost`'),
    ip_san: supportedKey('strings', 'IP addresses of that certificate, besides 127.0.0.1 and ::1'),
  }),
  connect: supportedSection('Service mesh', {
    enabled: supportedKey('bool', 'Enable the service mesh: CA, intentions and proxies', { default: true }),
    enable_mesh_gateway_wan_federation: supportedKey(
      'bool',
      'Route all traffic between datacenters through mesh gateways (WAN federation)',
      {
        default: false,
      },
    ),
    ca_provider: supportedKey('string', "Where the key of the mesh's root is: `consul` (built in) or `vault`", {
      reload: true,
      default: DEFAULT_CA_CONFIGURATION.Provider,
    }),
    ca_config: supportedKey(
      'any',
      'In the primary datacenter: the initial CA configuration. To change it later, run `hanse connect ca set-config`. `cluster_id` determines the trust domain. With the provider `vault`, also the [settings for Vault](vault-ca.md#settings); a reload applies only those',
      {
        reload: true,
        secret: true,
      },
    ),
    ca_cert_file: supportedKey(
      'string',
      "In the primary datacenter: a PEM file with a CA certificate from your own PKI, to use as the mesh's root CA. The server picks up a renewed file without a restart",
    ),
    ca_key_file: supportedKey('string', 'The PEM file with the private key of `ca_cert_file`'),
    ...ignoredKeys('enable_serverless_plugin:b'),
  }),
}

const LOG_KEYS: ConfigKeyTable = {
  log_level: supportedKey('string', '`trace`, `debug`, `info`, `warn`, `error`', { default: 'info', reload: true }),
  log_json: supportedKey('bool', 'Write logs in JSON format', { default: false }),
  log_file: supportedKey('string', 'Also write logs to this file, or to `agent.log` in this directory'),
  enable_syslog: supportedKey(
    'bool',
    'Also write logs to the local syslog, with the tag `consul`. It needs `logger` of util-linux',
    { default: false },
  ),
  syslog_facility: supportedKey('string', 'The facility for `enable_syslog`, such as `DAEMON` or `LOCAL5`', {
    default: 'LOCAL0',
  }),
  log_rotate_bytes: supportedKey('int', 'Rotate the log file before it exceeds this size; 0 means no limit', {
    default: 0,
  }),
  log_rotate_duration: supportedKey('duration', 'Rotate the log file when it is older than this; 0 means no limit', {
    default: DAY_MS,
  }),
  log_rotate_max_files: supportedKey(
    'int',
    'Number of rotated log files to retain; 0 retains all, and -1 retains none',
    {
      default: 0,
    },
  ),
  peering: supportedSection('Cluster peering with other meshes', {
    enabled: supportedKey('bool', 'Issue and redeem peering tokens. Existing peerings continue without it', {
      default: true,
    }),
  }),
  traffic: supportedSection('Metrics, access logs and tracing of traffic between services', {
    enabled: supportedKey('bool', 'Collect traffic metrics from the proxies that are connected to this server', {
      default: true,
    }),
    access_logs: supportedKey(
      'bool',
      'Enable default access logs in Envoy. A proxy that already enables `AccessLogs` uses those settings instead',
      {
        default: false,
      },
    ),
    tracing: supportedSection(
      'OpenTelemetry tracing in Envoy. Does not apply to proxies that already configure a tracer',
      {
        otlp_endpoint: supportedKey(
          'string',
          '`HOST:PORT` of an OTLP/gRPC receiver without TLS. Setting this key turns tracing on',
        ),
        sampling_percent: supportedKey(
          'float',
          'Percentage (0 to 100) of untraced requests for which Envoy starts a new trace',
          {
            default: 10,
          },
        ),
      },
    ),
  }),
  telemetry: supportedSection('Metrics', {
    prometheus_retention_time: supportedKey(
      'duration',
      'How long metrics are retained for Prometheus; `0s` disables the Prometheus format',
      {
        default: 0,
      },
    ),
    statsd_address: supportedKey('string', 'Send metrics to this statsd server (`host:port`, UDP) every 10 seconds'),
    dogstatsd_addr: supportedKey(
      'string',
      'Send metrics to this DogStatsD server, such as a Datadog agent or Telegraf. Labels are sent as tags instead of as name segments',
    ),
    dogstatsd_tags: supportedKey('strings', 'Tags added to all metrics sent to `dogstatsd_addr`, such as `env:prod`'),
    disable_hostname: supportedKey('bool', 'Do not repeat gauges under names that contain the host name', {
      default: false,
    }),
    metrics_prefix: supportedKey(
      'string',
      'Replaces `consul` in [the names of metrics](metrics.md#names-and-filters)',
      { default: 'consul' },
    ),
    prefix_filter: supportedKey('strings', 'Prefixes of metrics to allow (`+consul.raft`) or block (`-consul.api`)'),
    filter_default: supportedKey('bool', 'Allow the metrics that no `prefix_filter` matches', { default: true }),
    ...ignoredKeys(
      'statsite_address:s enable_host_metrics:b disable_per_tenancy_usage_metrics:b ' +
        'retry_failed_connection:b circonus_api_app:s circonus_api_token:s circonus_api_url:s circonus_broker_id:s ' +
        'circonus_broker_select_tag:s circonus_check_display_name:s circonus_check_force_metric_activation:s ' +
        'circonus_check_id:s circonus_check_instance_id:s circonus_check_search_tag:s circonus_check_tags:s ' +
        'circonus_submission_interval:s circonus_submission_url:s disable_compat_1.9:b',
    ),
  }),
}

const LIMIT_KEYS: ConfigKeyTable = {
  limits: supportedSection('Limits', {
    http_max_conns_per_client: supportedKey(
      'int',
      'Maximum number of connections per client address. HTTP and gRPC connections are counted separately; 0 means no limit',
      {
        default: DEFAULT_MAX_CONNECTIONS_PER_CLIENT,
      },
    ),
    xds_max_streams: supportedKey(
      'int',
      'Maximum number of xDS streams on this server; gateways may exceed it. 0 derives it from the memory limit',
      { default: 0 },
    ),
    https_handshake_timeout: supportedKey('duration', 'TLS handshake timeout for HTTPS', { default: 5000 }),
    rpc_handshake_timeout: supportedKey('duration', 'TLS handshake timeout on the server RPC port', {
      default: SERVER_PORT_LIMITS.handshakeTimeoutMs,
    }),
    rpc_client_timeout: supportedKey(
      'duration',
      'Timeout of an RPC to another datacenter, or from a client agent to a server, except blocking queries',
      {
        default: DEFAULT_QUERY_TIMEOUTS.callMs,
      },
    ),
    rpc_max_conns_per_client: supportedKey(
      'int',
      'Maximum connections to the server RPC port per client address, or per CA-signed client certificate; 0 means no limit',
      { default: SERVER_PORT_LIMITS.connectionsPerClient },
    ),
    kv_max_value_size: supportedKey(
      'int',
      `Maximum size of a KV value, in bytes; at most ${MAX_CONFIGURABLE_KV_VALUE_BYTES}`,
      {
        default: DEFAULT_MAX_KV_VALUE_BYTES,
      },
    ),
    txn_max_req_len: supportedKey('int', 'Maximum size of a transaction, in bytes', { default: DEFAULT_TXN_MAX_BYTES }),
    ...ignoredKeys('rpc_rate:f rpc_max_burst:i'),
    request_limits: { kind: 'object', status: 'known', keys: ignoredKeys('mode:s read_rate:f write_rate:f') },
  }),
  performance: supportedSection('Timing', {
    leave_drain_time: supportedKey('duration', 'How long in-flight requests may take to finish during a leave', {
      default: 5000,
    }),
    proxy_handover_timeout: supportedKey(
      'duration',
      'Maximum time in which a stopping server moves its proxies to the other servers, a few at a time; 0 ends all streams at once. Keep it 20 seconds below the time after which the process is killed',
      { default: 40_000 },
    ),
    rebalance_proxies: supportedKey(
      'bool',
      'Whether a server with more than its share of proxies makes some of them reconnect',
      { default: true },
    ),
    reader_threads: supportedKey(
      'int',
      'Maximum number of worker threads that serve cached HTTP and DNS reads; 0 disables worker threads. If this key is set, the workers start with the server, stop when idle, and start again under any sustained read load. Fewer workers start if memory is low',
      {
        unset:
          'the number of CPU cores minus one, up to 15; the workers then run only while cached reads keep the server busy',
      },
    ),
    http_fast_path: supportedKey(
      'bool',
      "Serve simple, repeated HTTP requests on a fast path that bypasses Node's HTTP parser. If this key is false or the Node version is untested, Node parses every request, and worker threads serve only DNS",
      { default: true },
    ),
    rpc_hold_timeout: supportedKey(
      'duration',
      'How long a client agent retries an RPC while the servers have no leader',
      { default: 7000 },
    ),
    raft_multiplier: supportedKey(
      'int',
      `Scales how long the servers wait for a silent leader, from 1 to ${MAX_RAFT_MULTIPLIER}. A higher value tolerates slower machines`,
      { default: DEFAULT_RAFT_MULTIPLIER },
    ),
    ...ignoredKeys('grpc_keepalive_interval:d grpc_keepalive_timeout:d'),
  }),
  default_query_time: supportedKey('duration', 'Default wait time of a blocking query', {
    default: DEFAULT_QUERY_TIMEOUTS.defaultMs,
  }),
  max_query_time: supportedKey('duration', 'Maximum wait time of a blocking query', {
    default: DEFAULT_QUERY_TIMEOUTS.maxMs,
  }),
  session_ttl_min: supportedKey('duration', 'Minimum session TTL', { default: DEFAULT_MIN_SESSION_TTL_MS }),
  disable_coordinates: supportedKey(
    'bool',
    'Do not publish this node’s network coordinate. `?near=` and `hanse rtt` then cannot use the node',
    { default: false },
  ),
  disable_keyring_file: supportedKey(
    'bool',
    'Do not persist the gossip keyring; each start uses only the `encrypt` key',
    {
      default: false,
    },
  ),
}

const CHECK_SETTINGS: ConfigKeyTable = {
  check_update_interval: supportedKey(
    'duration',
    'Minimum interval between catalog updates for a check when only its output has changed, not its status',
    { default: 300_000 },
  ),
  check_output_max_size: supportedKey('int', 'Maximum size of the stored check output, in bytes; at most 32768', {
    default: DEFAULT_MAX_CHECK_OUTPUT_BYTES,
  }),
  enable_local_script_checks: supportedKey('bool', 'Allow script checks defined in configuration files', {
    default: false,
  }),
  enable_script_checks: supportedKey(
    'bool',
    'Also allow script checks registered through the HTTP API. Anyone who can register a check can then run arbitrary commands as the agent’s user',
    { default: false },
  ),
  enable_agent_tls_for_checks: supportedKey(
    'bool',
    'Use the `tls.internal_rpc` certificate (as the client certificate) and CA for health checks over TLS',
    {
      default: false,
    },
  ),
  discard_check_output: supportedKey('bool', 'Do not store check output', { default: false, reload: true }),
}

/** All keys grouped by topic, in the order of docs/reference/configuration.md. */
export const CONFIG_KEYS_BY_TOPIC: Readonly<Record<string, ConfigKeyTable>> = {
  'Datacenter and node': IDENTITY_KEYS,
  'Joining and federation': JOIN_KEYS,
  'Dead servers': AUTOPILOT_KEYS,
  'Addresses and ports': ADDRESS_CONFIG_KEYS,
  Gossip: GOSSIP_CONFIG_KEYS,
  TLS: TLS_CONFIG_KEYS,
  DNS: DNS_CONFIG_KEYS,
  'HTTP API and web interface': HTTP_CONFIG_KEYS,
  Store: STORE_CONFIG_KEYS,
  'Backups and audit log': BACKUP_CONFIG_KEYS,
  'Access control': ACL_CONFIG_KEYS,
  'Log and metrics': LOG_KEYS,
  'Limits and timing': LIMIT_KEYS,
  'Running health checks': CHECK_SETTINGS,
  'Watches and config entries': {
    watches: supportedSection(
      'Commands or URLs to invoke whenever watched data changes',
      WATCH_CONFIG_KEYS,
      'objects',
      {
        reload: true,
      },
    ),
    config_entries: supportedSection('Initial config entries of the datacenter', {
      bootstrap: supportedKey(
        'any',
        'Config entries to create if they do not exist yet. Only the leader of the primary datacenter creates them',
        { reload: true },
      ),
    }),
  },
}

/** The table of all configuration keys. For example, `CONFIG_KEYS.ports.keys.http` describes the key `ports.http`. */
export const CONFIG_KEYS: ConfigKeyTable = {
  ...Object.assign({}, ...Object.values(CONFIG_KEYS_BY_TOPIC)),
  service: supportedSection('A service', SERVICE_CONFIG_KEYS, 'objects', { reload: true }),
  services: supportedSection('Services', SERVICE_CONFIG_KEYS, 'objects', { reload: true }),
  check: supportedSection('A check', CHECK_CONFIG_KEYS, 'objects', { reload: true }),
  checks: supportedSection('Checks', CHECK_CONFIG_KEYS, 'objects', { reload: true }),
  ...IGNORED_CONSUL_CONFIG_KEYS,
}
