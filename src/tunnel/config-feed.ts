/**
 * Watches a tunnel agent's config with blocking queries on the HTTP API of a server or a client agent.
 */
import { type BackoffLimits, type Clock, errorMessageOf, HanseError, type Logger, type Random, SECOND_MS } from '#base'
import { encodePathSegment, type HttpClient, watchApiResource, watchWithRetry } from '#client'
import { TunnelConfigSchema } from '#mesh'
import { rateLimitedLogger } from '#net'
import type { TunnelAgent } from './agent.ts'

/** Short, because an agent usually starts before its gateway is registered. */
const RETRY: BackoffLimits = { minMs: 250, maxMs: 2 * SECOND_MS }
/** Gives up on a frozen server about as soon as Envoy's PINGs do. */
const POLL = { wait: '15s', timeoutMs: 26 * SECOND_MS }

/**
 * Applies each config until the signal aborts. After a failure, the last config stays in effect.
 *
 * @param gateway - the gateway's service name, and its LAN address as `host:port`
 */
export async function watchTunnelConfig(
  agent: Pick<TunnelAgent, 'config' | 'configError' | 'update'>,
  client: HttpClient,
  { service, address }: { readonly service: string; readonly address: string },
  dependencies: { readonly clock: Clock; readonly random: Random; readonly log: Logger; readonly signal: AbortSignal },
): Promise<void> {
  const log = rateLimitedLogger(dependencies.log, dependencies.clock)
  const request = { path: `/v1/internal/proxy-snapshot/${encodePathSegment(service)}`, kind: TunnelConfigSchema }
  const how = { query: { kind: 'mesh-gateway', address, tunnel: 'true' }, by: 'hash', ...POLL } as const
  await watchWithRetry(() => watchApiResource(client, request, how, dependencies), {
    ...dependencies,
    retry: RETRY,
    onValue: (config) => {
      agent.update(config)
      agent.configError = ''
    },
    onFailure: (error) => {
      log.warn('failed to get the tunnel config', { error: errorMessageOf(error) })
      agent.configError = `cannot refresh its config: ${errorMessageOf(error)}`
      const last = agent.config
      // A deregistered gateway still drains its connections, but must not attract new ones.
      if (last?.Gateway.Healthy && error instanceof HanseError && error.facts['statusCode'] === 404)
        agent.update({ ...last, Gateway: { ...last.Gateway, Healthy: false } })
    },
    onRecovery: () => log.info('applied the tunnel config'),
  })
}
