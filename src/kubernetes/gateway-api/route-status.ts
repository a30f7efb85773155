/**
 * Computes the status of routes. No I/O.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ParentStatus } from './route-objects.ts'
import type { RoutePlan } from './route-plan.ts'
import { CONTROLLER_NAME, withTransitionTimes } from './statuses.ts'

/** Returns a route's `status.parents`, preserving other controllers' entries; undefined if nothing has changed. */
export function routeStatus({ route, parents }: RoutePlan, now: string): readonly ParentStatus[] | undefined {
  const before = route.status?.parents ?? []
  const moment = { now, generation: route.metadata.generation ?? 0 }
  const own = parents.map(({ parentRef, conditions }) => {
    const old = before.find((each) => isOwn(each) && isDeepStrictEqual(each.parentRef, parentRef))
    return {
      parentRef,
      controllerName: CONTROLLER_NAME,
      conditions: withTransitionTimes(conditions, old?.conditions, moment),
    }
  })
  const all = [...before.filter((each) => !isOwn(each)), ...own]
  return isDeepStrictEqual(all, before) ? undefined : all
}

const isOwn = ({ controllerName }: ParentStatus): boolean => controllerName === CONTROLLER_NAME
