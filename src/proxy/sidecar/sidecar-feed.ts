/**
 * Watches a sidecar's proxy config with blocking queries on the agent's HTTP API.
 */
import { type BackoffLimits, type Clock, errorMessageOf, HanseError, type Logger, type Random } from '#base'
import { encodePathSegment, type HttpClient, watchApiResource, watchWithRetry } from '#client'
import { BuiltInSidecarConfig, type ResolvedTarget } from '#mesh'
import { proxyError } from '../errors.ts'
import { throwIfUnsupportedServer } from '../unsupported-server.ts'
import { type ConfigGracePeriods, ProxyConfigExpiry } from './config-expiry.ts'

/**
 * The retry backoff. It is short so that sidecars reconnect promptly after an agent restart, which takes only seconds.
 */
const RETRY: BackoffLimits = { minMs: 250, maxMs: 10_000 }
/**
 * Wait time of each blocking query. The wait time also bounds how long it takes to notice that the token has lost its
 * permissions.
 */
const WAIT = '1m'
const LEAVE_TIMEOUT_MS = 2_000
/** Statuses that mean that this proxy is not authorized or not registered. */
const DENIED_STATUSES: ReadonlySet<unknown> = new Set([401, 403, 404])

/** Applies the configs that the agent sends. Implemented by Sidecar. */
export interface SidecarConfigConsumer {
  apply(proxyConfig: BuiltInSidecarConfig): Promise<void>
  /** Closes all listeners and connections until the next call of `apply()`. */
  close(): void
}

export interface SidecarConfigWatchDependencies {
  readonly client: HttpClient
  readonly clock: Clock
  readonly log: Logger
}

const configRequest = (proxyId: string) => ({
  path: `/v1/internal/proxy-snapshot/${encodePathSegment(proxyId)}`,
  kind: BuiltInSidecarConfig,
})

/**
 * Applies the first proxy config and each change until the signal aborts. If updates fail, the last config stays in
 * effect for a grace period. After that the sidecar is closed until updates resume.
 *
 * @throws SERVER_WITHOUT_PROXIES if the server can never provide a config
 */
export async function watchSidecarConfig(
  proxyId: string,
  consumer: SidecarConfigConsumer,
  {
    graceMs,
    ...dependencies
  }: SidecarConfigWatchDependencies & {
    readonly random: Random
    readonly graceMs: ConfigGracePeriods
    readonly signal: AbortSignal
  },
): Promise<void> {
  const { client, log } = dependencies
  const request = configRequest(proxyId)
  const expiry = new ProxyConfigExpiry(graceMs, dependencies, () => consumer.close())
  let last: BuiltInSidecarConfig | undefined
  const blocking = { by: 'hash', wait: WAIT, query: { 'checks-issuers': 'true' } } as const
  await watchWithRetry(() => watchApiResource(client, request, blocking, dependencies), {
    ...dependencies,
    retry: RETRY,
    onValue: async (proxyConfig) => {
      last = last ? withLastKnownEndpoints(proxyConfig, last) : proxyConfig
      expiry.renewed()
      await consumer.apply(last).catch((error: unknown) => {
        throw proxyError('SIDECAR_NOT_IN_FORCE', { reason: errorMessageOf(error) }, error)
      })
    },
    onFailure: (error) => {
      if (!last) throwIfUnsupportedServer(error)
      // A config that cannot be fully applied, for example because a port is in use, still counts as up to date.
      if (proxyError.is(error, 'SIDECAR_NOT_IN_FORCE')) log.error(errorMessageOf(error))
      else expiry.failed(isDenied(error) ? 'refused' : 'unreachable', errorMessageOf(error))
    },
    onRecovery: () => log.info('applied the proxy config from the agent'),
  })
  expiry.stop()
}

/**
 * Copies endpoints from the previous config into targets whose endpoints the server has not loaded yet (`Pending`), for
 * example after a server restart.
 */
export function withLastKnownEndpoints(
  proxyConfig: BuiltInSidecarConfig,
  before: BuiltInSidecarConfig,
): BuiltInSidecarConfig {
  if (!proxyConfig.Clusters.some(({ Targets }) => Targets.some(({ Pending }) => Pending))) return proxyConfig
  // Targets are not matched by name, because a target's name changes when a failover is added.
  const keyOf = ({ TargetID, SNI, Gateway }: ResolvedTarget) => `${TargetID} ${SNI} ${Gateway}`
  const known = new Map(before.Clusters.flatMap(({ Targets }) => Targets.map((each) => [keyOf(each), each])))
  const kept = (target: ResolvedTarget): ResolvedTarget => {
    const { Endpoints, SpiffeIDs, Datacenter } = (target.Pending && known.get(keyOf(target))) || target
    return { ...target, Endpoints, SpiffeIDs, Datacenter }
  }
  return {
    ...proxyConfig,
    Clusters: proxyConfig.Clusters.map((each) => ({ ...each, Targets: each.Targets.map(kept) })),
  }
}

/**
 * Fetches the current proxy config.
 *
 * @throws the agent's error
 */
export function fetchSidecarConfig(proxyId: string, client: HttpClient): Promise<BuiltInSidecarConfig> {
  return client.get(configRequest(proxyId))
}

function isDenied(error: unknown): boolean {
  return error instanceof HanseError && DENIED_STATUSES.has(error.facts['statusCode'])
}

/**
 * Notifies the agent that a sidecar is shutting down, so that downstream services move to other instances before the
 * sidecar stops.
 */
export async function notifyAgentOfShutdown(
  proxyId: string,
  { client, log }: SidecarConfigWatchDependencies,
): Promise<void> {
  try {
    await client.expect('DELETE', configRequest(proxyId).path, { timeoutMs: LEAVE_TIMEOUT_MS })
  } catch (error) {
    log.warn('failed to notify the agent that this sidecar is stopping', { error: errorMessageOf(error) })
  }
}
