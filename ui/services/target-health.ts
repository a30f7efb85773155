/**
 * Instance health for each target of a discovery chain.
 */

import { useLiveQueries } from '../server/live.ts'
import { apiPath, withQueryParams } from '../server/request.ts'
import type { ChainTarget, InstanceSummary } from '../server/responses.ts'

/** A target's total number of instances, and how many of them receive traffic. */
export interface TargetHealth {
  readonly healthy: number
  readonly all: number
}

/** Watches the targets' instances. The result is undefined for a target whose query failed or was filtered by ACLs. */
export function useTargetHealth(targets: readonly ChainTarget[]): (target: ChainTarget) => TargetHealth | undefined {
  const paths = [...new Set(targets.map(pathOf))]
  const lives = useLiveQueries<readonly InstanceSummary[]>(paths, { polls: true })
  return (target) => {
    const { value, error, isPartial } = lives[paths.indexOf(pathOf(target))] ?? {}
    if (value === undefined || error !== undefined || isPartial) return undefined
    const isLeftOut = ({ ChecksCritical, ChecksWarning }: InstanceSummary) =>
      ChecksCritical > 0 || (target.Subset?.OnlyPassing === true && ChecksWarning > 0)
    return { healthy: value.filter((instance) => !isLeftOut(instance)).length, all: value.length }
  }
}

function pathOf({ Service, Datacenter, Subset }: ChainTarget): string {
  const path = apiPath(Datacenter, '/v1/internal/summary/instances', Service)
  return withQueryParams(path, { filter: Subset?.Filter || undefined })
}

/** Formats the counts: "2 healthy", "1 of 3 healthy". */
export function targetHealthText({ healthy, all }: TargetHealth): string {
  if (all === 0) return 'no instances'
  return healthy === all ? `${all} healthy` : `${healthy} of ${all} healthy`
}
