/**
 * Errors of the built-in sidecar and mesh gateway. Errors on individual connections are counted and logged, not thrown
 * to the calling code.
 */
import { errorTable } from '#base'

export const proxyError = errorTable({
  GATEWAY_TOO_MANY_ROUTES: {
    status: 500,
    message: ({ routes, limit }: { routes: number; limit: number }) =>
      `cannot use route table: it has ${routes} routes, but the limit is ${limit}`,
  },
  GATEWAY_NO_ENDPOINT: {
    status: 502,
    message: ({ sni, tried, reason }: { sni: string; tried: readonly string[]; reason: string }) =>
      `cannot forward connection for "${sni}": ${tried.length === 0 ? 'no endpoint known' : `tried ${tried.join(', ')}: ${reason}`}`,
  },
  SERVER_WITHOUT_PROXIES: {
    status: 404,
    message: (_: Record<never, never>) =>
      'Cannot start the proxy: the server does not support the built-in proxies of Hanse',
    hint: () => 'point -http-addr at a Hanse server; in a Consul datacenter run `consul connect envoy`',
  },
  SIDECAR_NOT_READY: {
    status: 500,
    message: (_: Record<never, never>) => 'Cannot forward connection: the sidecar has no configuration yet',
  },
  SIDECAR_NOT_IN_FORCE: {
    status: 500,
    message: ({ reason }: { reason: string }) => `The configuration was only partly applied: ${reason}`,
  },
  SIDECAR_SOCKET_MODE: {
    status: 400,
    message: ({ path, mode }: { path: string; mode: string }) =>
      `Cannot listen on Unix socket "${path}": mode "${mode}" is not three or four octal digits`,
    hint: () =>
      'correct the local_bind_socket_mode of the upstream; for example, "0600" restricts the socket to its owner',
  },
  SIDECAR_NO_ENDPOINT: {
    status: 502,
    message: ({ upstream, reason }: { upstream: string; reason: string }) =>
      `Failed to connect to upstream "${upstream}": ${reason}`,
    hint: () => 'to check which instances are healthy, run: hanse catalog nodes -service NAME -datacenter DC',
  },
  SIDECAR_WRONG_IDENTITY: {
    status: 502,
    message: ({ address, identity, wanted }: { address: string; identity: string; wanted: readonly string[] }) =>
      `Failed to connect to "${address}": its certificate is for "${identity}" instead of ${wanted.join(' or ')}`,
  },
  SIDECAR_WRONG_ISSUER: {
    status: 502,
    message: ({ address, reason }: { address: string; reason: string }) =>
      `Failed to verify the issuer of the endpoint "${address}": ${reason}`,
  },
})
