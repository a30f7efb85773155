/**
 * Configuration keys for addresses, ports, gossip, TLS, DNS and HTTP.
 *
 * Source: the public configuration reference.
 */

import { DEFAULT_DNS_SETTINGS as DNS_DEFAULTS } from '#api'
import { GOSSIP_TIMING_PROFILES, type GossipTiming } from '#gossip'
import { DEFAULT_PORT_RANGES } from '../services/port-ranges.ts'
import { type ConfigKeyTable, ignoredKeys, ignoredSection, supportedKey, supportedSection } from './spec.ts'

const PORTS: ConfigKeyTable = {
  http: supportedKey('int', 'HTTP API and UI', { default: 8500 }),
  https: supportedKey('int', 'HTTP API and UI over TLS', { default: -1 }),
  dns: supportedKey('int', 'DNS, UDP and TCP', { default: 8600 }),
  server: supportedKey('int', 'Server RPC, and WAN gossip that arrives in TLS connections', { default: 8300 }),
  serf_lan: supportedKey('int', 'LAN gossip, UDP and TCP', { default: 8301 }),
  serf_wan: supportedKey(
    'int',
    'WAN gossip, UDP and TCP. With federation through mesh gateways, only servers of the same datacenter use this port',
    { default: 8302 },
  ),
  grpc: supportedKey('int', 'Plaintext gRPC, which serves xDS to Envoy', { unset: '-1 (8502 with -dev)' }),
  grpc_tls: supportedKey('int', 'gRPC over TLS, which serves xDS to Envoy', {
    unset: '8503 on a server, if that port is free; -1 on a client agent',
  }),
  sidecar_min_port: supportedKey('int', 'First port that the agent assigns to sidecars; 0 assigns none', {
    default: DEFAULT_PORT_RANGES.sidecar.first,
  }),
  sidecar_max_port: supportedKey('int', 'Last port that the agent assigns to sidecars', {
    default: DEFAULT_PORT_RANGES.sidecar.last,
  }),
  expose_min_port: supportedKey('int', 'First port that the agent assigns to exposed checks; 0 assigns none', {
    default: DEFAULT_PORT_RANGES.expose.first,
  }),
  expose_max_port: supportedKey('int', 'Last port that the agent assigns to exposed checks', {
    default: DEFAULT_PORT_RANGES.expose.last,
  }),
  ...ignoredKeys('proxy_min_port:i proxy_max_port:i'),
}

const LISTENER_ADDRESSES: ConfigKeyTable = {
  http: supportedKey('string', 'HTTP; also accepts Unix sockets as `unix:///path`', { unset: 'client_addr' }),
  https: supportedKey('string', 'HTTPS; also accepts Unix sockets', { unset: 'client_addr' }),
  dns: supportedKey('string', 'DNS', { unset: 'client_addr' }),
  grpc: supportedKey('string', 'Plaintext gRPC; also accepts Unix sockets', { unset: 'client_addr' }),
  grpc_tls: supportedKey('string', 'gRPC over TLS; also accepts Unix sockets', { unset: 'client_addr' }),
}

const TLS_LISTENER: ConfigKeyTable = {
  ca_file: supportedKey('string', 'PEM file of CA certificates', { reload: true }),
  ca_path: supportedKey('string', 'Directory of PEM CA certificates, in files named `*.pem` or `*.crt`', {
    reload: true,
  }),
  cert_file: supportedKey('string', 'PEM certificate file', { reload: true }),
  key_file: supportedKey('string', 'PEM private key file', { reload: true }),
  verify_incoming: supportedKey('bool', 'Require clients to present a certificate signed by the CA (mTLS)', {
    default: false,
    reload: true,
  }),
  verify_outgoing: supportedKey('bool', 'On outgoing connections, require a server certificate signed by the CA', {
    default: false,
    reload: true,
  }),
  tls_min_version: supportedKey('string', 'Minimum TLS version: `TLSv1_2` or `TLSv1_3`', {
    default: 'TLSv1_2',
    reload: true,
  }),
  tls_cipher_suites: supportedKey(
    'string',
    'Comma-separated IANA names of the TLS 1.2 cipher suites; does not apply to TLS 1.3',
    {
      reload: true,
    },
  ),
}
const VERIFY_SERVER_HOSTNAME = {
  verify_server_hostname: supportedKey(
    'bool',
    'On outgoing connections, require the name `server.<datacenter>.<domain>` in the server certificate',
    {
      default: false,
      reload: true,
    },
  ),
}

function gossipKeys(timing: GossipTiming): ConfigKeyTable {
  return {
    gossip_interval: supportedKey('duration', 'Interval between gossip rounds', { default: timing.gossipIntervalMs }),
    gossip_nodes: supportedKey('int', 'Number of nodes to gossip to in each round', { default: timing.gossipNodes }),
    probe_interval: supportedKey('duration', 'Interval between failure detection probes', {
      default: timing.probeIntervalMs,
    }),
    probe_timeout: supportedKey(
      'duration',
      'Time to wait for a probe response before requesting indirect probes from other nodes',
      {
        default: timing.probeTimeoutMs,
      },
    ),
    retransmit_mult: supportedKey('int', 'Multiplier for the number of times a message is retransmitted', {
      default: timing.retransmitMult,
    }),
    suspicion_mult: supportedKey('int', 'Multiplier for the time a node stays suspect before it is declared failed', {
      default: timing.suspicionMult,
    }),
  }
}

const DNS: ConfigKeyTable = {
  node_ttl: supportedKey('duration', 'TTL of node lookups', { default: DNS_DEFAULTS.nodeTtlSeconds, reload: true }),
  service_ttl: supportedKey('durations by name', 'TTL of service lookups, by service name; `*` matches all services', {
    reload: true,
  }),
  only_passing: supportedKey(
    'bool',
    'Also exclude instances in the `warning` state from DNS answers. Critical instances are always excluded',
    {
      default: DNS_DEFAULTS.onlyPassing,
      reload: true,
    },
  ),
  udp_answer_limit: supportedKey('int', 'Maximum number of records in a UDP answer', {
    default: DNS_DEFAULTS.udpAnswerLimit,
    reload: true,
  }),
  a_record_limit: supportedKey('int', 'Maximum number of A or AAAA records in an answer; 0 means no limit', {
    default: DNS_DEFAULTS.aRecordLimit,
    reload: true,
  }),
  enable_truncate: supportedKey('bool', 'Set the TC flag on a truncated UDP answer', {
    default: DNS_DEFAULTS.enableTruncate,
    reload: true,
  }),
  ipv6_virtual_ips: supportedKey('bool', 'Give out the IPv6 form of virtual IPs, in AAAA records and ServiceImports', {
    unset: 'follows pod_ips, or else the advertise address',
  }),
  disable_compression: supportedKey('bool', 'Disable DNS name compression', {
    default: DNS_DEFAULTS.disableCompression,
    reload: true,
  }),
  recursor_timeout: supportedKey('duration', 'Timeout of a query to a recursor', {
    default: DNS_DEFAULTS.recursorTimeoutMs,
    reload: true,
  }),
  recursor_strategy: supportedKey('string', 'Order in which recursors are queried: `sequential` or `random`', {
    default: DNS_DEFAULTS.recursorStrategy,
    reload: true,
  }),
  enable_additional_node_meta_txt: supportedKey(
    'bool',
    'Include node metadata as TXT records in the additional section',
    {
      default: DNS_DEFAULTS.enableAdditionalNodeMetaTxt,
      reload: true,
    },
  ),
  soa: supportedSection('Values of the SOA record, in seconds', {
    refresh: supportedKey('int', 'Refresh', { default: DNS_DEFAULTS.soa.refreshSeconds, reload: true }),
    retry: supportedKey('int', 'Retry', { default: DNS_DEFAULTS.soa.retrySeconds, reload: true }),
    expire: supportedKey('int', 'Expire', { default: DNS_DEFAULTS.soa.expireSeconds, reload: true }),
    min_ttl: supportedKey('int', 'TTL of negative answers', { default: DNS_DEFAULTS.soa.minTtlSeconds, reload: true }),
  }),
  ...ignoredKeys('allow_stale:b cache_max_age:d max_stale:d prefer_namespace:b use_cache:b'),
}

export const ADDRESS_CONFIG_KEYS: ConfigKeyTable = {
  bind_addr: supportedKey(
    'string',
    'Bind address for RPC and gossip. Like all address settings, it can be an IP address or a template such as `{{ GetPrivateIP }}`',
    {
      default: '0.0.0.0',
    },
  ),
  advertise_addr: supportedKey('string', 'Address advertised to other members of the datacenter', {
    unset:
      'bind_addr. If bind_addr is 0.0.0.0, the first private IPv4 address; if bind_addr is ::, the first public IPv6 address',
  }),
  advertise_addr_wan: supportedKey('string', 'Address advertised to other datacenters', { unset: 'advertise_addr' }),
  pod_ips: supportedKey(
    'string',
    'The comma-separated `status.podIPs` of a server in Kubernetes, which decide the IP families of virtual IPs. The chart sets it',
    { default: '' },
  ),
  translate_wan_addrs: supportedKey(
    'bool',
    'Return the WAN addresses of nodes and services in other datacenters, in HTTP and DNS responses',
    {
      default: false,
    },
  ),
  client_addr: supportedKey('string', 'Space-separated bind addresses for HTTP and DNS', { default: '127.0.0.1' }),
  addresses: supportedSection('Bind addresses of individual listeners', LISTENER_ADDRESSES),
  unix_sockets: supportedSection('Ownership and permissions of Unix sockets', {
    user: supportedKey('string', 'Owner, as a user name or UID', { unset: 'the server’s user' }),
    group: supportedKey('string', 'Group, as a numeric GID', { unset: 'the server’s group' }),
    mode: supportedKey('string', 'File mode, such as "0660". Anyone with write access to the socket can use the API', {
      unset: 'determined by the umask',
    }),
  }),
  ports: supportedSection('Ports. -1 disables a listener, and 0 selects any free port', PORTS),
  serf_lan: supportedKey('string', 'Bind address for LAN gossip', { unset: 'bind_addr' }),
  serf_wan: supportedKey('string', 'Bind address for WAN gossip', { unset: 'bind_addr' }),
}

export const GOSSIP_CONFIG_KEYS: ConfigKeyTable = {
  encrypt: supportedKey(
    'string',
    'Gossip encryption key: 16, 24 or 32 bytes in base64, identical in all datacenters. If set, all gossip is encrypted',
    { secret: true },
  ),
  serf_lan_allowed_cidrs: supportedKey(
    'strings',
    'CIDRs (such as `10.0.0.0/8`) from which LAN gossip is accepted; empty allows all',
  ),
  serf_wan_allowed_cidrs: supportedKey('strings', 'CIDRs from which WAN gossip is accepted; empty allows all'),
  gossip_lan: supportedSection('LAN gossip tuning', gossipKeys(GOSSIP_TIMING_PROFILES.lan)),
  gossip_wan: supportedSection('WAN gossip tuning', gossipKeys(GOSSIP_TIMING_PROFILES.wan)),
  reconnect_timeout: supportedKey('duration', 'How long a failed member stays in the LAN pool before it is removed', {
    default: GOSSIP_TIMING_PROFILES.lan.reconnectTimeoutMs,
  }),
  advertise_reconnect_timeout: supportedKey(
    'duration',
    'On a client agent: how long it may stay failed before it is removed from the LAN pool and the catalog',
    { unset: 'the `reconnect_timeout` of the other members' },
  ),
  reconnect_timeout_wan: supportedKey(
    'duration',
    'How long a failed member stays in the WAN pool before it is removed',
    {
      default: GOSSIP_TIMING_PROFILES.wan.reconnectTimeoutMs,
    },
  ),
}

/** The TLS keys, including Consul's legacy top-level keys. */
export const TLS_CONFIG_KEYS: ConfigKeyTable = {
  tls: supportedSection('TLS settings per interface. Unset keys are inherited from `defaults`', {
    defaults: supportedSection('Defaults for all interfaces', { ...TLS_LISTENER, ...VERIFY_SERVER_HOSTNAME }),
    internal_rpc: supportedSection('RPC between servers, and from client agents to servers', {
      ...TLS_LISTENER,
      ...VERIFY_SERVER_HOSTNAME,
    }),
    https: supportedSection('HTTPS', TLS_LISTENER),
    grpc: supportedSection(
      'TLS for gRPC. If no certificate is configured, the server uses a certificate from the mesh CA and renews it automatically',
      {
        ...TLS_LISTENER,
        ...ignoredKeys('use_auto_cert:b'),
      },
    ),
  }),
  ca_file: supportedKey('string', 'Legacy name of `tls.defaults.ca_file`', { reload: true }),
  ca_path: supportedKey('string', 'Legacy name of `tls.defaults.ca_path`', { reload: true }),
  cert_file: supportedKey('string', 'Legacy name of `tls.defaults.cert_file`', { reload: true }),
  key_file: supportedKey('string', 'Legacy name of `tls.defaults.key_file`', { reload: true }),
  verify_incoming: supportedKey('bool', 'Legacy name of `tls.defaults.verify_incoming`', { reload: true }),
  verify_incoming_https: supportedKey('bool', 'Legacy name of `tls.https.verify_incoming`', { reload: true }),
  verify_incoming_rpc: supportedKey('bool', 'Legacy name of `tls.internal_rpc.verify_incoming`', { reload: true }),
  verify_outgoing: supportedKey('bool', 'Legacy name of `tls.defaults.verify_outgoing`', { reload: true }),
  verify_server_hostname: supportedKey('bool', 'Legacy name of `tls.internal_rpc.verify_server_hostname`', {
    reload: true,
  }),
  tls_min_version: supportedKey('string', 'Legacy name of `tls.defaults.tls_min_version`; also accepts `tls12`', {
    reload: true,
  }),
  tls_cipher_suites: supportedKey('string', 'Legacy name of `tls.defaults.tls_cipher_suites`', { reload: true }),
}

export const DNS_CONFIG_KEYS: ConfigKeyTable = {
  domain: supportedKey('string', 'DNS domain; must be identical in all datacenters', { default: DNS_DEFAULTS.domain }),
  alt_domain: supportedKey('string', 'Additional DNS domain'),
  recursors: supportedKey(
    'strings',
    'Upstream DNS servers for names outside `domain`. If a recursor refuses the query or times out, the next one is tried',
    { reload: true },
  ),
  dns_config: supportedSection('DNS', DNS),
}

export const HTTP_CONFIG_KEYS: ConfigKeyTable = {
  http_config: supportedSection('HTTP API', {
    block_endpoints: supportedKey('strings', 'Path prefixes to block'),
    response_headers: supportedKey('string map', 'Headers added to every response'),
    allow_write_http_from: supportedKey('strings', 'CIDRs from which write requests are accepted; empty allows all'),
    max_header_bytes: supportedKey(
      'int',
      'Maximum size of the request headers, in bytes; 0 means 65536. Larger requests get status 431',
      {
        default: 0,
      },
    ),
    enable_http2: supportedKey('bool', 'Offer HTTP/2 to new connections on the HTTPS port', {
      default: true,
      reload: true,
    }),
    ...ignoredKeys('use_cache:b'),
  }),
  ui_config: supportedSection('Web interface', {
    enabled: supportedKey('bool', 'Serve the web interface at `/ui/`', { default: true }),
    ...ignoredKeys(
      'dir:s content_path:s metrics_provider:s metrics_provider_files:l metrics_provider_options_json:s ' +
        'dashboard_url_templates:m',
    ),
    metrics_proxy: ignoredSection({
      ...ignoredKeys('base_url:s path_allowlist:l'),
      add_headers: ignoredSection(ignoredKeys('name:s value:s'), 'objects'),
    }),
  }),
  ui: supportedKey('bool', 'Legacy name of `ui_config.enabled`', { default: true }),
}
