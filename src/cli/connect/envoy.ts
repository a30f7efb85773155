/**
 * `hanse connect envoy`: starts Envoy as a sidecar or gateway, or prints its bootstrap configuration.
 */
import { LOCAL_API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'

export const command: Command = {
  name: 'connect envoy',
  usage: '[-- ENVOY FLAGS...]',
  help: `Starts Envoy for a registered proxy. With -register, registers a gateway first. Envoy then receives its configuration from
the server over xDS. Envoy replaces this process, so Envoy receives signals directly and sets the exit status. Bootstrap
settings (\`envoy_…\` keys in proxy-defaults or in the proxy's Config) are read only at startup.

A mesh gateway that is registered with -accept-tunnels, or in an outbound-only datacenter, needs a tunnel agent. This process
then runs the agent, with Envoy as its child. If either ends, both end.`,
  args: [0, Number.POSITIVE_INFINITY],
  flags: {
    ...LOCAL_API_FLAGS,
    'sidecar-for': { kind: 'string', value: 'id', help: 'Run the registered sidecar of the service with this ID' },
    'proxy-id': {
      kind: 'string',
      value: 'id',
      help: 'ID of the registered proxy; with -register, the ID to register the gateway under',
    },
    'node-name': {
      kind: 'string',
      value: 'node',
      help: 'Node that the proxy is registered on (default: the agent’s node)',
    },
    gateway: { kind: 'string', value: 'kind', help: 'Kind of gateway: mesh, ingress, terminating or api' },
    'mesh-gateway': { kind: 'bool', help: 'Deprecated alias for -gateway=mesh' },
    register: { kind: 'bool', help: 'Register the gateway with the agent first' },
    service: {
      kind: 'string',
      value: 'name',
      help: 'Service name of the gateway (default: its kind, such as mesh-gateway)',
    },
    address: {
      kind: 'string',
      value: 'host:port',
      help: 'With -register: the gateway’s address in the local datacenter (default: 127.0.0.1:8443)',
    },
    'wan-address': {
      kind: 'string',
      value: 'host:port',
      help: 'With -register: the address that other datacenters connect to (default: -address)',
    },
    'bind-address': {
      kind: 'list',
      value: 'name=host:port',
      help: 'With -register: a named address to listen on instead of -address; may be repeated',
    },
    'expose-servers': {
      kind: 'bool',
      help: 'With -register: forward server-to-server traffic between datacenters (WAN federation)',
    },
    'accept-tunnels': {
      kind: 'bool',
      help: 'With -register: accept the tunnels of outbound-only datacenters; implies -expose-servers',
    },
    'outbound-only': {
      kind: 'bool',
      help: 'With -register: open tunnels to other datacenters; implies -expose-servers (default: federation.outbound_only of the servers that the token may read)',
    },
    'drain-timeout': {
      kind: 'string',
      value: 'duration',
      help: 'With tunnels: how long the gateway keeps forwarding after the stop signal (default: 5s)',
    },
    'tunnel-ready-bind': {
      kind: 'string',
      value: 'host:port',
      help: 'Address of the tunnel agent’s /ready and /metrics (default: none)',
    },
    'log-level': {
      kind: 'string',
      value: 'level',
      help: 'Log level of the tunnel agent: trace, debug, info, warn or error',
    },
    'deregister-after-critical': {
      kind: 'string',
      value: 'duration',
      help: 'With -register: deregister the gateway after it has been critical for this long (default: 6h)',
    },
    bootstrap: {
      kind: 'bool',
      help: 'Print the bootstrap configuration, including the ACL token, instead of starting Envoy',
    },
    'admin-bind': {
      kind: 'string',
      value: 'host:port',
      help: 'Address of Envoy’s admin interface, or unix:///path for a Unix socket (default: localhost:19000)',
    },
    'admin-access-log-path': {
      kind: 'string',
      value: 'file',
      help: 'Access log file for the admin interface (default: no log)',
    },
    'envoy-binary': { kind: 'string', value: 'file', help: 'Path of the Envoy binary (default: envoy in PATH)' },
    'ignore-envoy-compatibility': { kind: 'bool', help: 'Skip the Envoy version check' },
    'grpc-addr': {
      kind: 'string',
      value: 'address',
      help: 'xDS address of the Hanse server (CONSUL_GRPC_ADDR). For TLS, prefix the address with https:// (default: the port that the agent reports)',
    },
    'grpc-ca-file': {
      kind: 'string',
      value: 'file',
      help: 'CA file for verifying the gRPC port’s certificate (CONSUL_GRPC_CACERT; default: -ca-file)',
    },
    'grpc-ca-path': {
      kind: 'string',
      value: 'directory',
      help: 'Directory of CA files for the gRPC port (CONSUL_GRPC_CAPATH)',
    },
    'no-central-config': {
      kind: 'bool',
      help: 'With -proxy-id: do not fetch the proxy’s bootstrap settings from the agent',
    },
    'prometheus-backend-port': {
      kind: 'number',
      value: 'port',
      help: 'Port of a local HTTP server that serves merged Envoy and application metrics. Envoy forwards the scrape requests that arrive at envoy_prometheus_bind_addr to this port',
    },
    'prometheus-service-metrics-url': {
      kind: 'string',
      value: 'url',
      help: 'URL of the local application’s metrics, which are merged with Envoy’s metrics and served at envoy_prometheus_bind_addr',
    },
    'prometheus-scrape-path': {
      kind: 'string',
      value: 'path',
      help: 'Metrics path at envoy_prometheus_bind_addr (default: /metrics)',
    },
    'envoy-ready-bind-address': {
      kind: 'string',
      value: 'address',
      help: 'Address of Envoy’s /ready endpoint (default for ingress and API gateways: the service address)',
    },
    'envoy-ready-bind-port': { kind: 'number', value: 'port', help: 'Port of the /ready endpoint' },
    'answer-lifecycle': {
      kind: 'bool',
      help: 'Also serve /graceful_startup and /graceful_shutdown on the /ready port; neither endpoint stops Envoy',
    },
    'omit-deprecated-tags': { kind: 'bool', help: 'Omit the metric labels that Consul deprecated in 1.9' },
  },
  async run(context) {
    return (await import('./envoy-run.ts')).runEnvoy(context)
  },
}
