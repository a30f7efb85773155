/**
 * Configuration keys of service and check definitions.
 *
 * definitions.ts converts them to the request bodies of `/v1/agent/service/register`, so that services from files and
 * from the API share one code path. CamelCase is also accepted, for users who copy an API body.
 *
 * Source: the public reference of service and check definitions.
 */
import { DEFAULT_WEIGHTS } from '#codec'
import { type KeyTable, known, section, used } from './spec.ts'

export const CHECK_KEYS: KeyTable = {
  id: used('string', 'Check ID, unique on the node; generated if omitted'),
  check_id: used('string', 'Legacy name of `id`'),
  name: used('string', 'Human-readable name'),
  notes: used('string', 'Free-form notes'),
  service_id: used('string', 'ID of the service that the check belongs to; if omitted, the check applies to the node'),
  status: used('string', 'Initial status, until the first result', { default: 'critical' }),
  http: used('string', 'URL to request: 2xx is passing, 429 is warning, and anything else is critical'),
  method: used('string', 'HTTP method', { default: 'GET' }),
  header: used('lists by name', 'HTTP headers to send'),
  body: used('string', 'HTTP body to send'),
  disable_redirects: used('bool', 'Do not follow redirects', { default: false }),
  tcp: used('string', '`host:port` to connect to'),
  tcp_use_tls: used('bool', 'Use TLS for the TCP check', { default: false }),
  udp: used(
    'string',
    '`host:port` to send a datagram to; critical only if the port is refused (ICMP port unreachable) or the datagram cannot be sent',
  ),
  grpc: used('string', '`host:port` or `host:port/service` to query with the gRPC health checking protocol'),
  grpc_use_tls: used('bool', 'Use TLS for the gRPC check', { default: false }),
  h2ping: used('string', '`host:port` that must respond to an HTTP/2 PING'),
  h2ping_use_tls: used('bool', 'Use TLS for the HTTP/2 PING check', { default: true }),
  args: used(
    'strings',
    'Command and arguments, run without a shell: exit status 0 is passing, 1 is warning, and anything else is critical',
  ),
  script_args: used('strings', 'Legacy name of `args`'),
  docker_container_id: used('string', 'Run `args` in this container, using the Docker socket or DOCKER_HOST'),
  shell: used('string', 'Shell in the container that runs `args` as a command line; if omitted, no shell is used'),
  os_service: used('string', 'systemd unit that must be running'),
  ttl: used('duration', 'Maximum interval between the status updates that the application must send for this check'),
  alias_service: used('string', 'Mirror the health of this service'),
  alias_node: used('string', 'Mirror the health of this node'),
  interval: used('duration', 'Interval between runs'),
  timeout: used('duration', 'Timeout of each run', { unset: '"10s", or "30s" for script checks' }),
  tls_server_name: used('string', 'TLS server name (SNI), which the certificate must match'),
  tls_skip_verify: used('bool', 'Skip TLS certificate verification', { default: false }),
  output_max_size: used(
    'int',
    'Maximum size of the stored output, in bytes; capped by the agent’s `check_output_max_size`',
    {
      unset: 'check_output_max_size',
    },
  ),
  success_before_passing: used('int', 'Consecutive successes required to become passing', { default: 0 }),
  failures_before_warning: used('int', 'Consecutive failures required to become warning', { default: 0 }),
  failures_before_critical: used('int', 'Consecutive failures required to become critical', { default: 0 }),
  deregister_critical_service_after: used(
    'duration',
    'Deregister the service after the check has been critical for this long; minimum 1m',
  ),
  token: used('string', 'ACL token used to register the check', { secret: true }),
  ...known('script:s namespace:s partition:s'),
}

/** A check nested in a service has no `service_id` or `token` key, because it inherits both from the service. */
const { service_id: _serviceId, token: _token, ...SERVICE_CHECK } = CHECK_KEYS
export const SERVICE_CHECK_KEYS: KeyTable = SERVICE_CHECK

const MESH_GATEWAY: KeyTable = { mode: used('string', '`local`, `remote` or `none`') }

const UPSTREAM_KEYS: KeyTable = {
  destination_name: used('string', 'Name of the upstream service'),
  destination_type: used('string', '`service` or `prepared_query`', { default: 'service' }),
  destination_namespace: used('string', 'Namespace of the destination'),
  destination_partition: used('string', 'Partition of the destination'),
  destination_peer: used('string', 'Peer that exports the destination'),
  destination_port: used(
    'string',
    'Named port of the destination; if omitted, the service is called without selecting a port',
  ),
  datacenter: used('string', 'Datacenter of the destination; if omitted, the local datacenter'),
  local_bind_address: used('string', 'Local address on which the proxy listens for this upstream', {
    default: '127.0.0.1',
  }),
  local_bind_port: used('int', 'Local port on which the proxy listens for this upstream'),
  local_bind_socket_path: used('string', 'Unix socket on which the proxy listens for this upstream'),
  local_bind_socket_mode: used('string', 'File mode of the Unix socket, in octal'),
  config: used('any', 'Proxy options for this upstream'),
  mesh_gateway: section('Mesh gateway mode for traffic to other datacenters', MESH_GATEWAY),
}

const PORTS = {
  name: used('string', 'Port name, consisting of letters, digits and hyphens'),
  port: used('int', 'Port'),
  default: used('bool', 'Use this port if the downstream service does not name a port', { unset: 'the first port' }),
}

const PROXY_KEYS: KeyTable = {
  destination_service_name: used('string', 'Name of the service that the proxy represents'),
  destination_service_id: used('string', 'ID of the service instance that the proxy represents'),
  local_service_address: used('string', 'Address on which the application listens', { default: '127.0.0.1' }),
  local_service_port: used('int', 'Port on which the application listens'),
  local_service_ports: section('Named application ports that downstream services can select', PORTS, 'objects'),
  local_service_socket_path: used('string', 'Unix socket on which the application listens'),
  mode: used('string', '`direct` or `transparent`'),
  mutual_tls_mode: used('string', '`strict` or `permissive`'),
  config: used('any', 'Proxy options'),
  upstreams: section('Upstream services that the application calls', UPSTREAM_KEYS, 'objects'),
  mesh_gateway: section('Mesh gateway mode for traffic to other datacenters', MESH_GATEWAY),
  transparent_proxy: section('Transparent proxy settings', {
    outbound_listener_port: used('int', 'Port that receives redirected outbound traffic'),
    dialed_directly: used('bool', 'Allow downstream services to dial instances directly by IP address'),
  }),
  expose: section('HTTP paths exposed to clients outside the mesh, without mTLS', {
    checks: used('bool', 'Expose the paths of the service’s HTTP checks'),
    paths: section(
      'Paths',
      {
        path: used('string', 'Path'),
        listener_port: used('int', 'Port on which the proxy exposes the path'),
        local_path_port: used('int', 'Application port that serves the path'),
        protocol: used('string', '`http` or `http2`'),
      },
      'objects',
    ),
  }),
  access_logs: section('Proxy access logs', {
    enabled: used('bool', 'Enable access logs', { default: false }),
    disable_listener_logs: used('bool', 'Do not log connections that the listener rejects because no route matches', {
      default: false,
    }),
    type: used('string', '`stdout`, `stderr` or `file`', { default: 'stdout' }),
    path: used('string', 'Path of the log file'),
    json_format: used('string', 'JSON format of a log entry'),
    text_format: used('string', 'Text format of a log entry'),
  }),
  envoy_extensions: used('any', 'Envoy extensions'),
}

const BASE_SERVICE_KEYS: KeyTable = {
  id: used('string', 'Service instance ID, unique on the node', { unset: 'name' }),
  name: used('string', 'Name of the service'),
  kind: used('string', '`mesh-gateway`, `connect-proxy`, … or empty for an ordinary service'),
  tags: used('strings', 'Tags'),
  meta: used('string map', 'Metadata'),
  address: used('string', 'Service address; if omitted, the node’s address'),
  port: used('int', 'Port'),
  ports: section('Multiple named ports, instead of `port`', PORTS, 'objects'),
  socket_path: used('string', 'Unix socket'),
  tagged_addresses: section(
    'Additional addresses by tag (`lan`, `wan`, …)',
    { address: used('string', 'Address'), port: used('int', 'Port') },
    'objects by name',
  ),
  weights: section('Weights in DNS SRV answers', {
    passing: used('int', 'Weight while the status is passing', { default: DEFAULT_WEIGHTS.Passing }),
    warning: used('int', 'Weight while the status is warning', { default: DEFAULT_WEIGHTS.Warning }),
  }),
  enable_tag_override: used('bool', 'Allow the tags to be changed through the catalog', { default: false }),
  token: used('string', 'ACL token used to register the service', { secret: true }),
  check: section('A check', SERVICE_CHECK_KEYS),
  checks: section('Checks', SERVICE_CHECK_KEYS, 'objects'),
  proxy: section('Proxy configuration', PROXY_KEYS),
  locality: section('Region and zone of the instance', {
    region: used('string', 'Region'),
    zone: used('string', 'Zone'),
  }),
  ...known('namespace:s partition:s'),
}

export const SERVICE_KEYS: KeyTable = {
  ...BASE_SERVICE_KEYS,
  connect: section('Service mesh settings', {
    native: used('bool', 'The application integrates with the mesh natively, without a proxy'),
    sidecar_service: section('Sidecar proxy registration', BASE_SERVICE_KEYS),
  }),
}
