/**
 * Keys of addresses, ports, gossip, TLS, DNS and HTTP.
 *
 * Source: the public configuration reference.
 */
import { DEFAULT_DNS_SETTINGS as DNS_DEFAULTS } from '#api'
import { type GossipTiming, TIMING } from '#gossip'
import { type KeyTable, known, knownSection, section, used } from './spec.ts'

const PORTS: KeyTable = {
  http: used('int', 'HTTP API and UI', { default: 8500 }),
  https: used('int', 'HTTP API and UI over TLS', { default: -1 }),
  dns: used('int', 'DNS, UDP and TCP', { default: 8600 }),
  server: used('int', 'Servers: RPC, and WAN gossip through gateways', { default: 8300 }),
  serf_lan: used('int', 'LAN gossip, UDP and TCP', { default: 8301 }),
  serf_wan: used(
    'int',
    'WAN gossip, UDP and TCP; with federation through mesh gateways only servers of the same datacenter use it',
    { default: 8302 },
  ),
  grpc: used('int', 'gRPC without TLS: Envoy gets its configuration here', { unset: '-1, with -dev 8502' }),
  grpc_tls: used('int', 'The same with TLS', { unset: '8503, unless somebody has it' }),
  ...known(
    'sidecar_min_port:i sidecar_max_port:i expose_min_port:i expose_max_port:i ' + 'proxy_min_port:i proxy_max_port:i',
  ),
}

const LISTENER_ADDRESSES: KeyTable = {
  http: used('string', 'HTTP; also Unix sockets, `unix:///path`', { unset: 'client_addr' }),
  https: used('string', 'HTTPS; also Unix sockets', { unset: 'client_addr' }),
  dns: used('string', 'DNS', { unset: 'client_addr' }),
  grpc: used('string', 'gRPC without TLS; also Unix sockets', { unset: 'client_addr' }),
  grpc_tls: used('string', 'gRPC with TLS; also Unix sockets', { unset: 'client_addr' }),
}

const TLS_LISTENER: KeyTable = {
  ca_file: used('string', 'File with CA certificates, PEM', { reload: true }),
  ca_path: used('string', 'Directory with CA certificates, PEM, in files named `*.pem` or `*.crt`', { reload: true }),
  cert_file: used('string', 'File with the certificate, PEM', { reload: true }),
  key_file: used('string', 'File with the key, PEM', { reload: true }),
  verify_incoming: used('bool', 'Callers need a certificate of the CA', { default: false, reload: true }),
  verify_outgoing: used('bool', 'Called servers need a certificate of the CA', { default: false, reload: true }),
  tls_min_version: used('string', '`TLSv1_2` or `TLSv1_3`', { default: 'TLSv1_2', reload: true }),
  tls_cipher_suites: used('string', "Cipher suites of TLS 1.2 by IANA's names, comma separated; TLS 1.3 has its own", {
    reload: true,
  }),
}
const VERIFY_SERVER_HOSTNAME = {
  verify_server_hostname: used('bool', 'Called servers need the name `server.<datacenter>.<domain>`', {
    default: false,
    reload: true,
  }),
}

function gossipKeys(timing: GossipTiming): KeyTable {
  return {
    gossip_interval: used('duration', 'Time between two gossip rounds', { default: timing.gossipIntervalMs }),
    gossip_nodes: used('int', 'Nodes that gossip is sent to in each round', { default: timing.gossipNodes }),
    probe_interval: used('duration', 'Time between two probes', { default: timing.probeIntervalMs }),
    probe_timeout: used('duration', 'Time to wait for an answer before other nodes are asked to probe', {
      default: timing.probeTimeoutMs,
    }),
    retransmit_mult: used('int', 'Multiplier of how often a message is retransmitted', {
      default: timing.retransmitMult,
    }),
    suspicion_mult: used('int', 'Multiplier of how long a node stays suspect before it is declared failed', {
      default: timing.suspicionMult,
    }),
  }
}

const DNS: KeyTable = {
  node_ttl: used('duration', 'TTL of node answers', { default: DNS_DEFAULTS.nodeTtlSeconds, reload: true }),
  service_ttl: used('durations by name', 'TTL of service answers by name; `*` for all', { reload: true }),
  only_passing: used('bool', 'Leave out instances in state warning, too', {
    default: DNS_DEFAULTS.onlyPassing,
    reload: true,
  }),
  udp_answer_limit: used('int', 'Most answers in a UDP message', {
    default: DNS_DEFAULTS.udpAnswerLimit,
    reload: true,
  }),
  a_record_limit: used('int', 'Most A or AAAA answers, 0 for all', {
    default: DNS_DEFAULTS.aRecordLimit,
    reload: true,
  }),
  enable_truncate: used('bool', 'Set TC on a shortened UDP answer', {
    default: DNS_DEFAULTS.enableTruncate,
    reload: true,
  }),
  disable_compression: used('bool', 'Write names in full', { default: DNS_DEFAULTS.disableCompression, reload: true }),
  recursor_timeout: used('duration', 'Time limit of a question to a recursor', {
    default: DNS_DEFAULTS.recursorTimeoutMs,
    reload: true,
  }),
  recursor_strategy: used('string', 'Order in which recursors are asked: `sequential` or `random`', {
    default: DNS_DEFAULTS.recursorStrategy,
    reload: true,
  }),
  enable_additional_node_meta_txt: used('bool', 'TXT records of node metadata in the additional section', {
    default: DNS_DEFAULTS.enableAdditionalNodeMetaTxt,
    reload: true,
  }),
  soa: section('Values of the SOA record, in seconds', {
    refresh: used('int', 'Refresh', { default: DNS_DEFAULTS.soa.refreshSeconds, reload: true }),
    retry: used('int', 'Retry', { default: DNS_DEFAULTS.soa.retrySeconds, reload: true }),
    expire: used('int', 'Expire', { default: DNS_DEFAULTS.soa.expireSeconds, reload: true }),
    min_ttl: used('int', 'TTL of negative answers', { default: DNS_DEFAULTS.soa.minTtlSeconds, reload: true }),
  }),
  ...known('allow_stale:b cache_max_age:d max_stale:d prefer_namespace:b use_cache:b'),
}

export const ADDRESS_KEYS: KeyTable = {
  bind_addr: used('string', 'Address for RPC and gossip; an IP, or a template as all addresses: `{{ GetPrivateIP }}`', {
    default: '0.0.0.0',
  }),
  advertise_addr: used('string', 'Address that other members of the datacenter are told', {
    unset: 'bind_addr; for 0.0.0.0 the first private IPv4 address, for :: the first public IPv6 address',
  }),
  advertise_addr_wan: used('string', 'Address that other datacenters are told', { unset: 'advertise_addr' }),
  translate_wan_addrs: used(
    'bool',
    'Show nodes and services of other datacenters at their WAN addresses, by HTTP and DNS',
    {
      default: false,
    },
  ),
  client_addr: used('string', 'Addresses for HTTP and DNS, separated by blanks', { default: '127.0.0.1' }),
  addresses: section('Addresses of single listeners', LISTENER_ADDRESSES),
  unix_sockets: section('Files of Unix sockets', {
    user: used('string', 'Owner: a name or a number', { unset: 'user of the server' }),
    group: used('string', 'Group: a number', { unset: 'group of the server' }),
    mode: used('string', 'Permission bits, such as "0660": who may write to the socket may use the API', {
      unset: 'as the umask says',
    }),
  }),
  ports: section('Ports; -1 is off, 0 any free one', PORTS),
  serf_lan: used('string', 'Address for LAN gossip', { unset: 'bind_addr' }),
  serf_wan: used('string', 'Address for WAN gossip', { unset: 'bind_addr' }),
}

export const GOSSIP_KEYS: KeyTable = {
  encrypt: used(
    'string',
    'Gossip key: 16, 24 or 32 bytes in base64, the same in all datacenters; with one all gossip is encrypted',
    { secret: true },
  ),
  serf_lan_allowed_cidrs: used('strings', 'Networks (`10.0.0.0/8`) from which LAN gossip is accepted; empty: all'),
  serf_wan_allowed_cidrs: used('strings', 'Networks from which WAN gossip is accepted; empty: all'),
  gossip_lan: section('Timings of LAN gossip', gossipKeys(TIMING.lan)),
  gossip_wan: section('Timings of WAN gossip', gossipKeys(TIMING.wan)),
  reconnect_timeout: used('duration', 'How long a failed member of the LAN pool is remembered', {
    default: TIMING.lan.reconnectTimeoutMs,
  }),
  reconnect_timeout_wan: used('duration', 'How long a failed member of the WAN pool is remembered', {
    default: TIMING.wan.reconnectTimeoutMs,
  }),
}

/** Keys of TLS, with those of Consul's older versions. */
export const TLS_KEYS: KeyTable = {
  tls: section('TLS by interface; what an interface does not set comes from `defaults`', {
    defaults: section('For all interfaces', { ...TLS_LISTENER, ...VERIFY_SERVER_HOSTNAME }),
    internal_rpc: section('Between servers', { ...TLS_LISTENER, ...VERIFY_SERVER_HOSTNAME }),
    https: section('HTTPS', TLS_LISTENER),
    grpc: section("gRPC; without a certificate the server shows one of the mesh's authority, which it renews", {
      ...TLS_LISTENER,
      ...known('use_auto_cert:b'),
    }),
  }),
  ca_file: used('string', 'Old: `tls.defaults.ca_file`', { reload: true }),
  ca_path: used('string', 'Old: `tls.defaults.ca_path`', { reload: true }),
  cert_file: used('string', 'Old: `tls.defaults.cert_file`', { reload: true }),
  key_file: used('string', 'Old: `tls.defaults.key_file`', { reload: true }),
  verify_incoming: used('bool', 'Old: `tls.defaults.verify_incoming`', { reload: true }),
  verify_incoming_https: used('bool', 'Old: `tls.https.verify_incoming`', { reload: true }),
  verify_incoming_rpc: used('bool', 'Old: `tls.internal_rpc.verify_incoming`', { reload: true }),
  verify_outgoing: used('bool', 'Old: `tls.defaults.verify_outgoing`', { reload: true }),
  verify_server_hostname: used('bool', 'Old: `tls.internal_rpc.verify_server_hostname`', { reload: true }),
  tls_min_version: used('string', 'Old: `tls.defaults.tls_min_version`, also `tls12`', { reload: true }),
  tls_cipher_suites: used('string', 'Old: `tls.defaults.tls_cipher_suites`', { reload: true }),
}

export const DNS_KEYS: KeyTable = {
  domain: used('string', 'DNS domain; the same in all datacenters', { default: DNS_DEFAULTS.domain }),
  alt_domain: used('string', 'Second DNS domain'),
  recursors: used(
    'strings',
    'DNS servers that names outside of `domain` are forwarded to; the next is asked when one refuses or is slow',
    { reload: true },
  ),
  dns_config: section('DNS', DNS),
}

export const HTTP_KEYS: KeyTable = {
  http_config: section('HTTP API', {
    block_endpoints: used('strings', 'Paths that are refused, by prefix'),
    response_headers: used('string map', 'Headers of every answer'),
    allow_write_http_from: used('strings', 'Networks from which writes are accepted; empty: all'),
    max_header_bytes: used('int', 'Most bytes of request headers; 0: 16384. A larger request gets status 431', {
      default: 0,
    }),
    ...known('use_cache:b'),
  }),
  ui_config: section('Web interface', {
    enabled: used('bool', 'Serve it at `/ui/`', { default: true }),
    ...known(
      'dir:s content_path:s metrics_provider:s metrics_provider_files:l metrics_provider_options_json:s ' +
        'dashboard_url_templates:m',
    ),
    metrics_proxy: knownSection({
      ...known('base_url:s path_allowlist:l'),
      add_headers: knownSection(known('name:s value:s'), 'objects'),
    }),
  }),
  ui: used('bool', 'Old: `ui_config.enabled`', { default: true }),
}
