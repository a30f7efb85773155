/**
 * Follows the ruleset of a sidecar through the HTTP API of its agent, by blocking queries.
 */
import { type BackoffLimits, type Clock, HanseError, type Logger, messageOf, type Random } from '#base'
import { follow, type HttpClient, segment, valuesOf } from '#client'
import { type RulesetTarget, SidecarRuleset } from '#mesh'
import { proxyError } from '../errors.ts'
import { refuseForeign } from '../foreign-server.ts'
import { type Grace, RulesetExpiry } from './ruleset-expiry.ts'

/** An agent that was started anew is back within seconds, and its sidecars must not wait long for it. */
const RETRY: BackoffLimits = { minMs: 250, maxMs: 10_000 }
/** A question is asked anew this often, which is how soon lost rights are noticed. */
const WAIT = '1m'
const LEAVE_TIMEOUT_MS = 2_000
/** Answers that say that this proxy may not be told, or is not registered. */
const REFUSALS: ReadonlySet<unknown> = new Set([401, 403, 404])

/** Applies what the agent sends: a Sidecar. */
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
 * Hands over the first ruleset and each that differs from the one before, until the signal is aborted. What was handed
 * over stays in force for a while when the agent tells nothing new; then the follower is closed, until it does.
 *
 * @throws SERVER_WITHOUT_PROXIES when there will never be a first one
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
      // Rules that cannot be applied, because of a port that is taken for example, are current all the same.
      if (proxyError.is(error, 'SIDECAR_NOT_IN_FORCE')) log.error(messageOf(error))
      else expiry.failed(isRefusal(error) ? 'refused' : 'unreachable', messageOf(error))
    },
    onRecovery: () => log.info('the rules of the agent are in force'),
  })
  expiry.stop()
}

/** Targets whose endpoints the server does not know yet, as after its restart, keep those of the ruleset before. */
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

/** The ruleset of this moment. @throws the agent's refusal */
export function readRuleset(proxyId: string, client: HttpClient): Promise<SidecarRuleset> {
  return client.get(questionOf(proxyId))
}

function isRefusal(error: unknown): boolean {
  return error instanceof HanseError && REFUSALS.has(error.facts['statusCode'])
}

/** Tells the agent that a sidecar stops, so that callers go elsewhere before it does. */
export async function leaveAgent(proxyId: string, { client, log }: FollowDependencies): Promise<void> {
  try {
    await client.expect('DELETE', questionOf(proxyId).path, { timeoutMs: LEAVE_TIMEOUT_MS })
  } catch (error) {
    log.warn('the agent was not told that this sidecar stops', { error: messageOf(error) })
  }
}
