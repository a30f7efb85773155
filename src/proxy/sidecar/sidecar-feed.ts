/**
 * Watches a sidecar's proxy config with blocking queries on the agent's HTTP API.
 */
import { type BackoffLimits, type Clock, HanseError, type Logger, messageOf, type Random } from '#base'
import { follow, type HttpClient, segment, valuesOf } from '#client'
import { type RulesetTarget, SidecarRuleset } from '#mesh'
import { proxyError } from '../errors.ts'
import { refuseForeign } from '../foreign-server.ts'
import { type Grace, RulesetExpiry } from './ruleset-expiry.ts'

/** A restarted agent is back within seconds, and its sidecars must reconnect promptly. */
const RETRY: BackoffLimits = { minMs: 250, maxMs: 10_000 }
/** Wait time of each blocking query, which also bounds how long lost permissions go unnoticed. */
const WAIT = '1m'
const LEAVE_TIMEOUT_MS = 2_000
/** Statuses that mean that this proxy is not authorized or not registered. */
const REFUSALS: ReadonlySet<unknown> = new Set([401, 403, 404])

/** Applies the configs that the agent sends. Implemented by Sidecar. */
export interface Follower {
  apply(ruleset: SidecarRuleset): Promise<void>
  /** Closes everything until the next `apply()`. */
  close(): void
}

export interface FollowDependencies {
  readonly client: HttpClient
  readonly clock: Clock
  readonly log: Logger
}

const questionOf = (proxyId: string) => ({
  path: `/v1/internal/proxy-snapshot/${segment(proxyId)}`,
  kind: SidecarRuleset,
})

/**
 * Applies the first proxy config and each change until the signal aborts. If updates fail, the last config stays in
 * effect for a grace period. After that the sidecar is closed until updates resume.
 *
 * @throws SERVER_WITHOUT_PROXIES if the server can never provide a config
 */
export async function followRuleset(
  proxyId: string,
  follower: Follower,
  {
    graceMs,
    ...dependencies
  }: FollowDependencies & { readonly random: Random; readonly graceMs: Grace; readonly signal: AbortSignal },
): Promise<void> {
  const { client, log } = dependencies
  const question = questionOf(proxyId)
  const expiry = new RulesetExpiry(graceMs, dependencies, () => follower.close())
  let last: SidecarRuleset | undefined
  await follow(() => valuesOf(client, question, { by: 'hash', wait: WAIT }, dependencies), {
    ...dependencies,
    retry: RETRY,
    onAnswer: async (ruleset) => {
      last = last ? withKnownEndpoints(ruleset, last) : ruleset
      expiry.renewed()
      await follower.apply(last).catch((error: unknown) => {
        throw proxyError('SIDECAR_NOT_IN_FORCE', { reason: messageOf(error) }, error)
      })
    },
    onFailure: (error) => {
      if (!last) refuseForeign(error)
      // A config that cannot be applied, for example because a port is in use, is still current.
      if (proxyError.is(error, 'SIDECAR_NOT_IN_FORCE')) log.error(messageOf(error))
      else expiry.failed(isRefusal(error) ? 'refused' : 'unreachable', messageOf(error))
    },
    onRecovery: () => log.info('applied the proxy config from the agent'),
  })
  expiry.stop()
}

/** Targets with pending endpoints, as after a server restart, keep the endpoints from the previous config. */
export function withKnownEndpoints(ruleset: SidecarRuleset, before: SidecarRuleset): SidecarRuleset {
  if (!ruleset.Clusters.some(({ Targets }) => Targets.some(({ Pending }) => Pending))) return ruleset
  // The name of a target changes when a failover is added.
  const keyOf = ({ TargetID, SNI, Gateway }: RulesetTarget) => `${TargetID} ${SNI} ${Gateway}`
  const known = new Map(before.Clusters.flatMap(({ Targets }) => Targets.map((each) => [keyOf(each), each])))
  const kept = (target: RulesetTarget): RulesetTarget => {
    const { Endpoints, SpiffeIDs, Datacenter } = (target.Pending && known.get(keyOf(target))) || target
    return { ...target, Endpoints, SpiffeIDs, Datacenter }
  }
  return { ...ruleset, Clusters: ruleset.Clusters.map((each) => ({ ...each, Targets: each.Targets.map(kept) })) }
}

/**
 * Fetches the current proxy config.
 *
 * @throws the agent's error
 */
export function readRuleset(proxyId: string, client: HttpClient): Promise<SidecarRuleset> {
  return client.get(questionOf(proxyId))
}

function isRefusal(error: unknown): boolean {
  return error instanceof HanseError && REFUSALS.has(error.facts['statusCode'])
}

/** Notifies the agent that a sidecar is shutting down, so that callers move to other instances first. */
export async function leaveAgent(proxyId: string, { client, log }: FollowDependencies): Promise<void> {
  try {
    await client.expect('DELETE', questionOf(proxyId).path, { timeoutMs: LEAVE_TIMEOUT_MS })
  } catch (error) {
    log.warn('failed to notify the agent that this sidecar is stopping', { error: messageOf(error) })
  }
}
