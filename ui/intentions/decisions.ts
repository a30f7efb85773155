/**
 * Evaluates intentions for many service pairs with a single match query. The server confirms each verdict, because
 * only it knows of audit mode, and of the intentions that the services of one pod share.
 */

import { useMemo } from 'preact/hooks'
import { isManagedByKubernetes } from '../parts/kubernetes.tsx'
import { useLiveQueries, useLiveQuery } from '../server/live.ts'
import { withQueryParams } from '../server/request.ts'
import type { Intention } from '../server/responses.ts'
import { appliesToDatacenter, isSameName } from './intention.ts'
import { namespaceWildcardFor } from './namespaces.ts'

/** Maximum number of calls whose verdict is polled. */
const MAX_CHECKS = 40

/** The server lists a block as a deny with a precedence that no intention has. */
const standsForBlock = ({ Precedence }: Intention): boolean => Precedence > 9

/** A call from a service in one datacenter to another service in any datacenter. */
export interface ServicePair {
  readonly source: string
  /** The source service's datacenter, which may differ from the datacenter that the page shows. */
  readonly sourceDatacenter: string
  readonly destination: string
}

/**
 * The result of evaluating intentions for a call. `per request` means that L7 permissions decide. `unknown` means that
 * the user may not read the intentions, and `asking` means that they are still loading.
 */
export type IntentionVerdict = 'allowed' | 'denied' | 'per request' | 'unknown' | 'asking'

/**
 * A verdict and the intention that determined it. If no intention matches, the default policy determines the verdict.
 */
export interface IntentionDecision {
  readonly verdict: IntentionVerdict
  readonly intention?: Intention
  /** Whether a block denies the call, so that no edit of an intention changes the verdict. */
  readonly isBlocked?: boolean
  /** Whether sidecars decide differently from `intention`. */
  readonly isOverruled?: boolean
  /**
   * One of the destination's intentions that is managed by a Kubernetes custom resource, if any. In that case the
   * custom resource manages all of the destination's intentions.
   */
  readonly managed?: Intention | undefined
}

/** Says what decides a call if its own intention does not. */
export function otherCauseOf({ verdict, isOverruled, isBlocked }: IntentionDecision): string {
  if (isBlocked) return 'by a block'
  if (verdict === 'denied') return isOverruled ? 'by an inherited intention' : 'by the default policy'
  return `by ${isOverruled ? '' : 'the default policy, '}audit mode or an inherited intention`
}

/** Watches the intention decisions for these pairs in a datacenter. */
export function useIntentionDecisions(
  datacenter: string,
  pairs: readonly ServicePair[],
): (pair: ServicePair) => IntentionDecision {
  const names = [...new Set(pairs.map(({ destination }) => destination))].sort()
  const query = new URLSearchParams([['by', 'destination'], ...names.map((name) => ['name', name]), ['dc', datacenter]])
  const { value, error } = useLiveQuery<Readonly<Record<string, readonly Intention[]>>>(
    names.length === 0 ? undefined : `/v1/connect/intentions/match?${query}`,
  )
  const indexes = useMemo(
    () => new Map(Object.entries(value ?? {}).map(([name, all]) => [name, indexIntentions(name, all ?? [])])),
    [value],
  )
  const decide = (pair: ServicePair, isBlock: boolean) => {
    const matching = indexes.get(pair.destination)?.ofSource(pair.source) ?? []
    return decidingIntention(
      matching.filter((each) => standsForBlock(each) === isBlock),
      pair,
    )
  }
  const find = (pair: ServicePair) => decide(pair, false)
  const checkPath = (pair: ServicePair) =>
    withQueryParams('/v1/connect/intentions/check', {
      source: pair.source,
      'source-datacenter': pair.sourceDatacenter,
      destination: pair.destination,
      dc: datacenter,
      // The server ignores this. It keeps an answer from before an edit from overruling the edited intention.
      listed: find(pair)?.Action,
    })
  const undecided = pairs.filter((pair) => find(pair) === undefined)
  const checked = value ? [...undecided, ...pairs.filter((pair) => find(pair)?.Action)] : []
  const paths = [...new Set(checked.map(checkPath))].slice(0, MAX_CHECKS)
  const checks = useLiveQueries<{ readonly Allowed: boolean; readonly Block?: object }>(paths, { polls: true })
  return (pair) => {
    const intention = find(pair)
    const managed = indexes.get(pair.destination)?.managed
    // Beyond the limit, the first call without an intention stands for the default policy.
    const own = checks[paths.indexOf(checkPath(pair))]
    const check = own ?? (intention ? undefined : checks.find((each) => !each?.value?.Block))
    if (decide(pair, true) || own?.value?.Block)
      return { verdict: 'denied', ...(intention && { intention }), managed, isOverruled: true, isBlocked: true }
    const enforced = check?.value && (check.value.Allowed ? 'allowed' : 'denied')
    if (intention !== undefined) {
      const verdict = enforced ?? verdictOf(intention)
      return { verdict, intention, managed, isOverruled: verdict !== verdictOf(intention) }
    }
    return { verdict: enforced ?? ((error ?? check?.error) === undefined ? 'asking' : 'unknown'), managed }
  }
}

/** Indexes a destination's intentions, so that deciding one caller does not read those of all others. */
function indexIntentions(destination: string, intentions: readonly Intention[]) {
  const own = [...intentions.entries()].filter(([, { SourcePeer }]) => !SourcePeer)
  const bySource = Map.groupBy(own, ([, { SourceName }]) => SourceName.toLowerCase())
  return {
    managed: intentions.find(
      ({ DestinationName, Meta }) => isSameName(DestinationName, destination) && isManagedByKubernetes(Meta),
    ),
    /** In the server's order. */
    ofSource: (source: string): readonly Intention[] =>
      [source.toLowerCase(), namespaceWildcardFor(source), '*']
        .flatMap((name) => bySource.get(name) ?? [])
        .sort(([left], [right]) => left - right)
        .map(([, intention]) => intention),
  }
}

/** Picks the deciding intention from those that match a call's names, with the same precedence as the server. */
function decidingIntention(intentions: readonly Intention[], { sourceDatacenter }: ServicePair): Intention | undefined {
  const matching = intentions.filter((each) => appliesToDatacenter(each, sourceDatacenter))
  // The list is sorted by precedence. An older config entry may list the same source twice, in different letter case;
  // the stricter intention wins.
  const [first] = matching
  const equals = matching.filter(
    ({ Precedence, SourceName, SourceDatacenter }) =>
      Precedence === first?.Precedence &&
      isSameName(SourceName, first.SourceName) &&
      SourceDatacenter === first.SourceDatacenter,
  )
  return equals.find(({ Action }) => Action === 'deny') ?? equals.find(({ Action }) => !Action) ?? first
}

function verdictOf({ Action }: Intention): IntentionVerdict {
  if (!Action) return 'per request'
  return Action === 'deny' ? 'denied' : 'allowed'
}
