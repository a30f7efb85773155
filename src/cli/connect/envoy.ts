/**
 * `hanse connect envoy`: starts Envoy as a sidecar or a gateway, or prints what it is started with.
 */
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'

export const command: Command = {
  name: 'connect envoy',
  usage: '[-- ENVOY FLAGS...]',
  help: `Starts Envoy for a proxy that is registered, or with -register for a gateway that it registers first. The agent's
server tells Envoy everything else, and goes on to. This process becomes Envoy: signals and exit status are those of Envoy.
What is configured for its start (\`envoy_…\` keys in proxy-defaults, or in the proxy's own Config) is read once.`,
  args: [0, Number.POSITIVE_INFINITY],
  flags: {
    ...API_FLAGS,
    'sidecar-for': { kind: 'string', value: 'id', help: 'ID of the service whose registered sidecar this is' },
    'proxy-id': { kind: 'string', value: 'id', help: 'ID of the registered proxy; of a gateway: ID to register, too' },
    'node-name': {
      kind: 'string',
      value: 'node',
      help: 'Node that the proxy is registered on, where that is not the agent’s own',
    },
    gateway: { kind: 'string', value: 'kind', help: 'Kind of gateway: mesh, ingress, terminating or api' },
    'mesh-gateway': { kind: 'bool', help: 'The old form of -gateway=mesh' },
    register: { kind: 'bool', help: 'Register the gateway with the agent first' },
    service: { kind: 'string', value: 'name', help: 'Name of the gateway, default its kind, as in mesh-gateway' },
    address: {
      kind: 'string',
      value: 'host:port',
      help: 'With -register: where its own datacenter reaches it; default 127.0.0.1:8443',
    },
    'wan-address': {
      kind: 'string',
      value: 'host:port',
      help: 'With -register: where other datacenters reach it; default -address',
    },
    'bind-address': {
      kind: 'list',
      value: 'name=host:port',
      help: 'With -register: where it listens instead, under a name; may be given several times',
    },
    'expose-servers': {
      kind: 'bool',
      help: 'With -register: carry the traffic between servers of different datacenters',
    },
    'deregister-after-critical': {
      kind: 'string',
      value: 'duration',
      help: 'With -register: how long it may fail until it leaves the catalog; default 6h',
    },
    bootstrap: { kind: 'bool', help: 'Print what Envoy would be started with, the token among it, and start nothing' },
    'admin-bind': {
      kind: 'string',
      value: 'host:port',
      help: 'Envoy’s admin interface, default localhost:19000; or a Unix socket, as unix:///path',
    },
    'admin-access-log-path': {
      kind: 'string',
      value: 'file',
      help: 'Where requests to it are logged; default nowhere',
    },
    'envoy-binary': { kind: 'string', value: 'file', help: 'The program; default envoy in PATH' },
    'ignore-envoy-compatibility': { kind: 'bool', help: 'Start any version of Envoy' },
    'grpc-addr': {
      kind: 'string',
      value: 'address',
      help: 'gRPC port of the server (CONSUL_GRPC_ADDR), https:// before it for TLS; default the one that the agent names',
    },
    'grpc-ca-file': {
      kind: 'string',
      value: 'file',
      help: 'CA that signed the certificate of this port (CONSUL_GRPC_CACERT), default -ca-file',
    },
    'grpc-ca-path': { kind: 'string', value: 'directory', help: 'Directory of such CAs (CONSUL_GRPC_CAPATH)' },
    'no-central-config': { kind: 'bool', help: 'With -proxy-id: do not ask what is configured for Envoy’s start' },
    'prometheus-backend-port': {
      kind: 'number',
      value: 'port',
      help: 'Port of a program here that shows Envoy’s metrics with others, for envoy_prometheus_bind_addr',
    },
    'prometheus-service-metrics-url': {
      kind: 'string',
      value: 'url',
      help: 'Metrics of a program on this machine that are shown with those of Envoy at envoy_prometheus_bind_addr',
    },
    'prometheus-scrape-path': {
      kind: 'string',
      value: 'path',
      help: 'Path of the metrics at envoy_prometheus_bind_addr, default /metrics',
    },
    'envoy-ready-bind-address': {
      kind: 'string',
      value: 'address',
      help: 'Where /ready says whether Envoy is ready; default for ingress and api gateways their own address',
    },
    'envoy-ready-bind-port': { kind: 'number', value: 'port', help: 'Its port' },
    'answer-lifecycle': {
      kind: 'bool',
      help: 'Answer /graceful_startup and /graceful_shutdown there too: Envoy goes on until it is ended',
    },
    'omit-deprecated-tags': { kind: 'bool', help: 'Leave out labels of metrics that Consul has replaced since 1.9' },
  },
  async run(context) {
    return (await import('./envoy-run.ts')).runEnvoy(context)
  },
}
