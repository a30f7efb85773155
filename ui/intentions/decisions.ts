/**
 * Whether calls are allowed, for many pairs of services by one question: the intentions that match them.
 */

import { isOfKubernetes } from '../parts/kubernetes.tsx'
import type { Intention } from '../server/answers.ts'
import { useLive } from '../server/live.ts'
import { withQuery } from '../server/request.ts'
import { holdsFrom, isSameName } from './intention.ts'

/** A call from a service of one datacenter to another service, wherever that runs. */
export interface Pair {
  readonly source: string
  /** Where the call begins, which need not be the datacenter of the page. */
  readonly sourceDatacenter: string
  readonly destination: string
}

/** Whether a call is allowed, or each request is judged; not known where the token may not see it, or not yet. */
export type Verdict = 'allowed' | 'denied' | 'by request' | 'unknown' | 'asking'

/** A verdict, and the intention that it comes from; without one it is the default policy's. */
export interface Decision {
  readonly verdict: Verdict
  readonly intention?: Intention
  /** An intention of the called service that Kubernetes manages: then it manages all of that service. */
  readonly managed?: Intention | undefined
}

/** Follows how calls are judged in a datacenter. */
export function useDecisions(datacenter: string, pairs: readonly Pair[]): (pair: Pair) => Decision {
  const names = [...new Set(pairs.map(({ destination }) => destination))].sort()
  const query = new URLSearchParams([['by', 'destination'], ...names.map((name) => ['name', name]), ['dc', datacenter]])
  const { value, error } = useLive<Readonly<Record<string, readonly Intention[]>>>(
    names.length === 0 ? undefined : `/v1/connect/intentions/match?${query}`,
  )
  const find = (pair: Pair) => decisive(value?.[pair.destination] ?? [], pair)
  const undecided = value && pairs.find((pair) => find(pair) === undefined)
  const { value: byDefault } = useLive<{ readonly Allowed: boolean }>(
    undecided &&
      withQuery('/v1/connect/intentions/check', {
        source: undecided.source,
        'source-datacenter': undecided.sourceDatacenter,
        destination: undecided.destination,
        dc: datacenter,
      }),
  )
  return (pair) => {
    const intention = find(pair)
    const managed = value?.[pair.destination]?.find(
      ({ DestinationName, Meta }) => isSameName(DestinationName, pair.destination) && isOfKubernetes(Meta),
    )
    if (intention !== undefined) return { verdict: verdictOf(intention), intention, managed }
    if (value === undefined || byDefault === undefined) return { verdict: error === undefined ? 'asking' : 'unknown' }
    return { verdict: byDefault.Allowed ? 'allowed' : 'denied', managed }
  }
}

/** The intention that decides a call, chosen as the server chooses it from those of the called service. */
function decisive(intentions: readonly Intention[], { source, sourceDatacenter }: Pair): Intention | undefined {
  const fitting = intentions
    .filter(({ SourceName, SourcePeer }) => !SourcePeer && (SourceName === '*' || isSameName(SourceName, source)))
    .filter((each) => holdsFrom(each, sourceDatacenter))
  // They are ordered, the most exact first. An older entry may have a caller in two spellings: the stricter one counts.
  const [first] = fitting
  const equals = fitting.filter(
    ({ Precedence, SourceDatacenter }) =>
      Precedence === first?.Precedence && SourceDatacenter === first.SourceDatacenter,
  )
  return equals.find(({ Action }) => Action === 'deny') ?? equals.find(({ Action }) => !Action) ?? first
}

function verdictOf({ Action }: Intention): Verdict {
  if (!Action) return 'by request'
  return Action === 'deny' ? 'denied' : 'allowed'
}
