/**
 * The retry policies and timeouts that all kinds of routes share.
 */
import type { CompiledDiscoveryChain, DiscoveryGraphNode } from '#codec'
import { SERVICE_IMPORT_CONNECT_ATTEMPTS } from '../proxy-config/cluster-set.ts'
import type { RetryPolicy } from './model.ts'

/**
 * Retries a request that failed to connect. An instance may have just stopped, or a gateway may be gone. The attempts
 * suffice to eject two instances, with five failures each, and then reach one that was ejected earlier.
 */
export const DEFAULT_RETRY: RetryPolicy = {
  conditions: 'connect-failure',
  retries: 11,
  backoffMs: 5,
  prefersOtherInstance: true,
}

/** The default for a service with zones or failover targets, which a request reaches before any instance is ejected. */
export const FAILOVER_RETRY: RetryPolicy = { ...DEFAULT_RETRY, attemptsPerPriority: 2 }

/** Returns the default retry policy for a resolver node. */
export function defaultRetryOf({ Targets }: CompiledDiscoveryChain, { Resolver }: DiscoveryGraphNode): RetryPolicy {
  const mode = Targets?.[Resolver?.Target ?? '']?.PrioritizeByLocality?.Mode ?? ''
  return Resolver?.Failover?.Targets?.length || !['', 'none'].includes(mode) ? FAILOVER_RETRY : DEFAULT_RETRY
}

/** The retry policy for a ServiceImport, to which no service-router applies. */
export const SERVICE_IMPORT_RETRY: RetryPolicy = { ...FAILOVER_RETRY, retries: SERVICE_IMPORT_CONNECT_ATTEMPTS - 1 }

/** Resolves a configured retry policy. Without any condition nothing would be retried, so the default one applies. */
export const resolveRetry = (on: readonly string[], retries: number, codes: readonly number[] | null): RetryPolicy => ({
  prefersOtherInstance: true,
  conditions: (codes?.length ? [...on, 'retriable-status-codes'] : on).join() || DEFAULT_RETRY.conditions,
  retries: retries > 0 ? retries : undefined,
  statusCodes: codes,
})

/** Resolves a configured timeout, which is 0 if unset and negative if disabled. Proxies count whole milliseconds. */
export const resolveTimeout = (ms: number): number | undefined => (ms === 0 ? undefined : Math.max(0, Math.ceil(ms)))
