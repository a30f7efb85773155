/**
 * `hanse connect tunnel`: runs the tunnel agent of an Envoy mesh gateway as a separate process.
 */
import { LOCAL_API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'

export const command: Command = {
  name: 'connect tunnel',
  help: `Runs the tunnel agent beside a registered Envoy mesh gateway, in the same network namespace. In an outbound-only datacenter,
the agent opens tunnels, through the proxy in HTTPS_PROXY if that is set. In a hub, it accepts them. It needs the gateway's token.

The Helm chart runs this command in gateway pods. On machines, \`hanse connect envoy -register\` runs the agent itself, unless it
only prints the bootstrap configuration.`,
  flags: {
    ...LOCAL_API_FLAGS,
    service: { kind: 'string', value: 'name', help: 'Service name of the gateway (default: mesh-gateway)' },
    address: {
      kind: 'string',
      value: 'host:port',
      help: 'Registered LAN address of the gateway (default: 127.0.0.1:8443)',
    },
    port: {
      kind: 'number',
      value: 'port',
      help: 'Loopback port for Envoy, as in the gateway’s service meta hanse-tunnel-port (default: 20750)',
    },
    'ready-bind': { kind: 'string', value: 'host:port', help: 'Address of /ready and /metrics (default: [::]:20751)' },
    'wait-timeout': {
      kind: 'string',
      value: 'duration',
      help: 'How long to put off -drain-timeout while Envoy listens (default: 0s)',
    },
    'drain-timeout': {
      kind: 'string',
      value: 'duration',
      help: 'How long to wait for Envoy to exit after the stop signal (default: 58s)',
    },
    'log-level': { kind: 'string', value: 'level', help: 'trace, debug, info, warn or error' },
  },
  async run(context) {
    return (await import('./tunnel-run.ts')).runTunnel(context)
  },
}
