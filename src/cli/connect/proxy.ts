/**
 * `hanse connect proxy`: runs a built-in sidecar or mesh gateway as a separate process. Each mode imports only its own
 * code, because a gateway needs neither TLS nor HTTP/2.
 */
import { LOCAL_API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'

export const command: Command = {
  name: 'connect proxy',
  help: `With -sidecar-for or -proxy-id, runs the sidecar for one service. The sidecar proxies inbound and outbound connections over
mTLS, according to the catalog, config entries and intentions.

With -gateway=mesh, runs a mesh gateway, which routes TLS connections between datacenters by SNI. The gateway reads only the
ClientHello, never terminates TLS, and holds no private key. It gets its routes from the server at -http-addr.`,
  flags: {
    ...LOCAL_API_FLAGS,
    gateway: { kind: 'string', value: 'kind', help: 'Gateway kind; the only value is mesh' },
    'sidecar-for': { kind: 'string', value: 'id', help: 'Run the registered sidecar of the service with this ID' },
    register: { kind: 'bool', help: 'Register the gateway with the agent, and re-register it if necessary' },
    service: {
      kind: 'string',
      value: 'name',
      help: 'Service name to register the gateway under (default: mesh-gateway)',
    },
    'proxy-id': {
      kind: 'string',
      value: 'id',
      help: 'Service ID of the registered sidecar, or the ID to register a gateway under (default: the gateway’s service name)',
    },
    check: {
      kind: 'bool',
      help: 'For sidecars only: list the configured settings that the built-in sidecar ignores, then exit (status 1 if there are any)',
    },
    'expose-servers': { kind: 'bool', help: 'Route server-to-server traffic between datacenters through this gateway' },
    address: {
      kind: 'string',
      value: 'host:port',
      help: 'LAN address advertised to the local datacenter (default: 127.0.0.1:8443)',
    },
    'wan-address': {
      kind: 'string',
      value: 'host:port',
      help: 'WAN address advertised to other datacenters (default: the LAN address)',
    },
    'bind-address': {
      kind: 'string',
      value: 'host:port',
      help: 'Address to listen on (default: the LAN address; the WAN address is added if it belongs to this host)',
    },
    'wait-timeout': {
      kind: 'string',
      value: 'duration',
      help: 'How long a replaced gateway pod may wait for its connections before it drains (default: 0s)',
    },
    'drain-timeout': {
      kind: 'string',
      value: 'duration',
      help: 'How long open connections may continue after the stop signal (default: 10s)',
    },
    'refused-grace': {
      kind: 'string',
      value: 'duration',
      help: 'How long a sidecar keeps using its last configuration while the agent denies the sidecar’s requests for updates (default: 1m)',
    },
    'unreachable-grace': {
      kind: 'string',
      value: 'duration',
      help: 'How long a sidecar keeps using its last configuration while the agent is unreachable (default: 24h)',
    },
    'log-level': { kind: 'string', value: 'level', help: 'trace, debug, info, warn or error' },
  },
  async run(context) {
    const { flags } = context
    if (flags.string('gateway') === 'mesh') return (await import('./gateway-run.ts')).runMeshGateway(context)
    if (flags.has('sidecar-for') || flags.has('proxy-id')) {
      return (await import('./sidecar-run.ts')).runSidecar(context)
    }
    throw cliError('ARGUMENTS', {
      message: 'Cannot run a proxy: specify one of -sidecar-for, -proxy-id or -gateway=mesh',
    })
  },
}
