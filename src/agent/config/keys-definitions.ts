/**
 * Configuration keys of service and check definitions.
 *
 * definitions.ts converts them to the request bodies of `/v1/agent/service/register`, so that services from files and
 * from the API share one code path. CamelCase is also accepted, for users who copy an API body.
 *
 * Source: the public reference of service and check definitions.
 */
import { DEFAULT_WEIGHTS } from '#codec'
import { type ConfigKeyTable, ignoredKeys, supportedKey, supportedSection } from './spec.ts'

export const CHECK_CONFIG_KEYS: ConfigKeyTable = {
  id: supportedKey('string', 'Check ID, unique on the node; generated if omitted'),
  check_id: supportedKey('string', 'Legacy name of `id`'),
  name: supportedKey('string', 'Human-readable name'),
  notes: supportedKey('string', 'Free-form notes'),
  service_id: supportedKey(
    'string',
    'ID of the service that the check belongs to; if omitted, the check applies to the node',
  ),
  status: supportedKey('string', 'Initial status, until the first result', { default: 'critical' }),
  http: supportedKey('string', 'URL to request: 2xx is passing, 429 is warning, and anything else is critical'),
  method: supportedKey('string', 'HTTP method', { default: 'GET' }),
  header: supportedKey('lists by name', 'HTTP headers to send'),
  body: supportedKey('string', 'HTTP body to send'),
  disable_redirects: supportedKey('bool', 'Do not follow redirects', { default: false }),
  tcp: supportedKey('string', '`host:port` to connect to'),
  tcp_use_tls: supportedKey('bool', 'Use TLS for the TCP check', { default: false }),
  udp: supportedKey(
    'string',
    '`host:port` to send a UDP datagram to. The check is critical only if the reply is ICMP port unreachable or the datagram cannot be sent',
  ),
  grpc: supportedKey('string', '`host:port` or `host:port/service` to query with the gRPC health checking protocol'),
  grpc_use_tls: supportedKey('bool', 'Use TLS for the gRPC check', { default: false }),
  h2ping: supportedKey('string', '`host:port` that must respond to an HTTP/2 PING'),
  h2ping_use_tls: supportedKey('bool', 'Use TLS for the HTTP/2 PING check', { default: true }),
  args: supportedKey(
    'strings',
    'Command and arguments, run without a shell: exit status 0 is passing, 1 is warning, and anything else is critical',
  ),
  script_args: supportedKey('strings', 'Legacy name of `args`'),
  docker_container_id: supportedKey('string', 'Run `args` in this container, using the Docker socket or DOCKER_HOST'),
  shell: supportedKey(
    'string',
    'Shell used to run `args` as a command line inside the container; if omitted, no shell is used',
  ),
  os_service: supportedKey('string', 'systemd unit that must be running'),
  ttl: supportedKey('duration', 'TTL of the check. The application must report its status at least this often'),
  alias_service: supportedKey('string', 'Mirror the health of this service'),
  alias_node: supportedKey('string', 'Mirror the health of this node'),
  interval: supportedKey('duration', 'Interval between runs'),
  timeout: supportedKey('duration', 'Timeout of each run', { unset: '"10s", or "30s" for script checks' }),
  tls_server_name: supportedKey('string', 'TLS server name (SNI), which the certificate must match'),
  tls_skip_verify: supportedKey('bool', 'Skip TLS certificate verification', { default: false }),
  output_max_size: supportedKey(
    'int',
    'Maximum size of the stored output, in bytes; capped by the agent’s `check_output_max_size`',
    {
      unset: 'check_output_max_size',
    },
  ),
  success_before_passing: supportedKey('int', 'Consecutive successes required to become passing', { default: 0 }),
  failures_before_warning: supportedKey('int', 'Consecutive failures required to become warning', { default: 0 }),
  failures_before_critical: supportedKey('int', 'Consecutive failures required to become critical', { default: 0 }),
  deregister_critical_service_after: supportedKey(
    'duration',
    'Deregister the service after the check has been critical for this long; minimum 1m',
  ),
  token: supportedKey('string', 'ACL token used to register the check', { secret: true }),
  ...ignoredKeys('script:s namespace:s partition:s'),
}

/** A check nested in a service has no `service_id` or `token` key, because it inherits both from the service. */
const { service_id: _serviceId, token: _token, ...SERVICE_CHECK } = CHECK_CONFIG_KEYS
export const SERVICE_CHECK_CONFIG_KEYS: ConfigKeyTable = SERVICE_CHECK

const MESH_GATEWAY: ConfigKeyTable = { mode: supportedKey('string', '`local`, `remote` or `none`') }

const UPSTREAM_KEYS: ConfigKeyTable = {
  destination_name: supportedKey('string', 'Name of the upstream service'),
  destination_type: supportedKey('string', '`service` or `prepared_query`', { default: 'service' }),
  destination_namespace: supportedKey('string', 'Namespace of the destination'),
  destination_partition: supportedKey('string', 'Partition of the destination'),
  destination_peer: supportedKey('string', 'Peer that exports the destination'),
  destination_port: supportedKey(
    'string',
    'Named port of the destination; if omitted, the service is called without selecting a port',
  ),
  datacenter: supportedKey('string', 'Datacenter of the destination; if omitted, the local datacenter'),
  local_bind_address: supportedKey('string', 'Local address on which the proxy listens for this upstream', {
    default: '127.0.0.1',
  }),
  local_bind_port: supportedKey('int', 'Local port on which the proxy listens for this upstream'),
  local_bind_socket_path: supportedKey('string', 'Unix socket on which the proxy listens for this upstream'),
  local_bind_socket_mode: supportedKey('string', 'File mode of the Unix socket, in octal'),
  config: supportedKey('any', 'Proxy options for this upstream'),
  mesh_gateway: supportedSection('Mesh gateway mode for traffic to other datacenters', MESH_GATEWAY),
}

const PORTS = {
  name: supportedKey('string', 'Port name, consisting of letters, digits and hyphens'),
  port: supportedKey('int', 'Port'),
  default: supportedKey('bool', 'Use this port if the downstream service does not select a port', {
    unset: 'the first port',
  }),
}

const PROXY_KEYS: ConfigKeyTable = {
  destination_service_name: supportedKey('string', 'Name of the service that the proxy represents'),
  destination_service_id: supportedKey('string', 'ID of the service instance that the proxy represents'),
  local_service_address: supportedKey('string', 'Address on which the application listens', { default: '127.0.0.1' }),
  local_service_port: supportedKey('int', 'Port on which the application listens'),
  local_service_ports: supportedSection(
    'Named application ports that downstream services can select',
    PORTS,
    'objects',
  ),
  local_service_socket_path: supportedKey('string', 'Unix socket on which the application listens'),
  mode: supportedKey('string', '`direct` or `transparent`'),
  mutual_tls_mode: supportedKey('string', '`strict` or `permissive`'),
  config: supportedKey('any', 'Proxy options'),
  upstreams: supportedSection('Upstream services that the application calls', UPSTREAM_KEYS, 'objects'),
  mesh_gateway: supportedSection('Mesh gateway mode for traffic to other datacenters', MESH_GATEWAY),
  transparent_proxy: supportedSection('Transparent proxy settings', {
    outbound_listener_port: supportedKey('int', 'Port that receives redirected outbound traffic'),
    dialed_directly: supportedKey('bool', 'Allow downstream services to dial instances directly by IP address'),
  }),
  expose: supportedSection('HTTP paths exposed to clients outside the mesh, without mTLS', {
    checks: supportedKey('bool', 'Expose the paths of the service’s HTTP checks'),
    paths: supportedSection(
      'Paths',
      {
        path: supportedKey('string', 'Path'),
        listener_port: supportedKey('int', 'Port on which the proxy exposes the path'),
        local_path_port: supportedKey('int', 'Application port that serves the path'),
        protocol: supportedKey('string', '`http` or `http2`'),
      },
      'objects',
    ),
  }),
  access_logs: supportedSection('Proxy access logs', {
    enabled: supportedKey('bool', 'Enable access logs', { default: false }),
    disable_listener_logs: supportedKey(
      'bool',
      'Do not log connections that the listener rejects because no route matches',
      {
        default: false,
      },
    ),
    type: supportedKey('string', '`stdout`, `stderr` or `file`', { default: 'stdout' }),
    path: supportedKey('string', 'Path of the log file'),
    json_format: supportedKey('string', 'JSON format of a log entry'),
    text_format: supportedKey('string', 'Text format of a log entry'),
  }),
  envoy_extensions: supportedKey('any', 'Envoy extensions'),
}

const BASE_SERVICE_KEYS: ConfigKeyTable = {
  id: supportedKey('string', 'Service instance ID, unique on the node', { unset: 'name' }),
  name: supportedKey('string', 'Name of the service'),
  kind: supportedKey('string', '`mesh-gateway`, `connect-proxy`, … or empty for an ordinary service'),
  tags: supportedKey('strings', 'Tags'),
  meta: supportedKey('string map', 'Metadata'),
  address: supportedKey('string', 'Service address; if omitted, the node’s address'),
  port: supportedKey('int', 'Port'),
  ports: supportedSection('Multiple named ports, instead of `port`', PORTS, 'objects'),
  socket_path: supportedKey('string', 'Unix socket'),
  tagged_addresses: supportedSection(
    'Additional addresses by tag (`lan`, `wan`, …)',
    { address: supportedKey('string', 'Address'), port: supportedKey('int', 'Port') },
    'objects by name',
  ),
  weights: supportedSection('Weights in DNS SRV answers', {
    passing: supportedKey('int', 'Weight while the status is passing', { default: DEFAULT_WEIGHTS.Passing }),
    warning: supportedKey('int', 'Weight while the status is warning', { default: DEFAULT_WEIGHTS.Warning }),
  }),
  enable_tag_override: supportedKey('bool', 'Allow the tags to be changed through the catalog', { default: false }),
  token: supportedKey('string', 'ACL token used to register the service', { secret: true }),
  check: supportedSection('A check', SERVICE_CHECK_CONFIG_KEYS),
  checks: supportedSection('Checks', SERVICE_CHECK_CONFIG_KEYS, 'objects'),
  proxy: supportedSection('Proxy configuration', PROXY_KEYS),
  locality: supportedSection('Region and zone of the instance', {
    region: supportedKey('string', 'Region'),
    zone: supportedKey('string', 'Zone'),
  }),
  ...ignoredKeys('namespace:s partition:s'),
}

export const SERVICE_CONFIG_KEYS: ConfigKeyTable = {
  ...BASE_SERVICE_KEYS,
  connect: supportedSection('Service mesh settings', {
    native: supportedKey('bool', 'The application integrates with the mesh natively, without a proxy'),
    sidecar_service: supportedSection('Sidecar proxy registration', BASE_SERVICE_KEYS),
  }),
}
