/**
 * Errors for config entries, intentions and discovery chains. Clients and the UI match on the Consul-compatible
 * messages, so those must not change.
 */
import { errorTable } from '#base'

export const meshError = errorTable({
  ENTRY_DECODE: {
    status: 400,
    message: ({ problem }: { problem: string }) => `Request decoding failed: ${problem}`,
    hint: () => 'check the field names against the documentation for this config entry kind',
  },
  ENTRY_KIND: {
    status: 500,
    message: ({ kind }: { kind: string }) => `invalid config entry kind: ${kind}`,
  },
  ENTRY_INVALID: {
    status: 500,
    message: ({ problem }: { problem: string; kind: string; name: string }) => problem,
  },
  CHAIN_INVALID: {
    status: 500,
    message: ({ problem }: { problem: string; service: string }) => problem,
    hint: ({ service }: { problem: string; service: string }) =>
      `review the config entries for "${service}". To list them, run: hanse config list -kind service-resolver. Repeat with -kind service-splitter and -kind service-router`,
  },
  CHAIN_TOO_LARGE: {
    status: 500,
    message: ({ service, what, limit }: { service: string; what: string; limit: number }) =>
      `Failed to compile discovery chain "${service}": more than ${limit} ${what}`,
    hint: () => 'reduce the number of routes, splits, nested splitters or failover targets',
  },
  INTENTION_INVALID: {
    status: 500,
    message: ({ problem }: { problem: string }) => problem,
  },
  INTENTION_NOT_FOUND: { status: 404, message: () => 'Intention not found' },
  RULESET_INCOMPLETE: {
    status: 500,
    message: ({ proxy, what }: { proxy: string; what: string }) =>
      `Failed to build config for proxy "${proxy}": ${what}`,
    hint: () =>
      "to check the proxy's registration, request /v1/agent/service/<id>, or run: hanse catalog services -tags",
  },
  UNKNOWN_PROXY: {
    status: 404,
    message: ({ id, node }: { id: string; node: string }) =>
      `Cannot configure proxy "${id}": node "${node}" has no such service`,
    hint: () => 'register the proxy as the Connect.SidecarService of a service, or as a service of Kind connect-proxy',
  },
  UNKNOWN_TUNNEL_GATEWAY: {
    status: 404,
    message: ({ service, address }: { service: string; address: string }) =>
      `Cannot configure a tunnel agent: no mesh gateway "${service}" with a tunnel role is registered at "${address}"`,
    hint: () => 'register the gateway with -accept-tunnels or -outbound-only',
  },
})
