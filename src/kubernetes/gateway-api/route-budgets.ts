/**
 * Detaches routes that would use too much memory in Envoy and in the servers. A route's size is multiplied, because it
 * is repeated for each listener, hostname, match and backend. No I/O.
 *
 * The servers also enforce the per-gateway limit, but only the controller can report a violation in a route's status.
 */

import type { KubernetesRoute } from '#codec'
import {
  createRouteSizeEstimator,
  findRoutesWithoutFallback,
  MAX_GATEWAY_ROUTE_BYTES,
  selectRoutesWithinSizeLimit,
} from '#mesh'
import { NamespaceQuota } from '../api/namespace-quota.ts'
import { createCondition, WILDCARD_FALLBACK_CONDITION } from './objects.ts'
import type { RoutePlan } from './planned-route.ts'
import { hasAccessFilter, withFailingRules } from './route-access.ts'
import type { RouteParent } from './route-parents.ts'
import { markParentNotAccepted } from './route-status.ts'

/**
 * Maximum total size of one namespace's routes across all gateways, so that a tenant cannot get around the per-gateway
 * limit by creating more Gateways.
 */
const MAX_NAMESPACE_BYTES = 4 * MAX_GATEWAY_ROUTE_BYTES

/** Maximum total size of all routes across all gateways. */
const MAX_CLUSTER_BYTES = 8 * MAX_NAMESPACE_BYTES

const tooLarge = (what: string, limit: number): string =>
  `${what} would take more than ${limit / 1024 ** 2} MiB of configuration once expanded for each listener, hostname, match and backend`

const FAILING =
  'the routes of a Gateway, the namespace or the cluster are too large, so the requests of this route fail'

const NO_FALLBACK = createCondition(
  WILDCARD_FALLBACK_CONDITION,
  false,
  'LimitExceeded',
  'the Gateway copies too many matches of wildcard routes to other hostnames, so requests that this route does not match may not fall back to those routes',
)

const gatewaysOf = ({ Gateways }: KubernetesRoute) => new Set(Gateways?.map(({ Gateway }) => Gateway))

/**
 * Detaches each route from the gateways on which it exceeds a size limit, and decrements the affected listeners' route
 * counts. A route with checks stays attached with failing rules, if those fit. Returns the updated plans.
 *
 * @param plans - from the oldest route to the newest
 */
export function enforceRouteSizeLimits(
  plans: readonly RoutePlan[],
  parents: readonly RouteParent[],
): readonly RoutePlan[] {
  const attachments = ({ record }: RoutePlan) => record?.Gateways?.length ?? 0
  const trial = plans.some(({ route }) => hasAccessFilter(route)) ? detachOversized(plans, parents, false) : plans
  const reduced = plans.map((plan, at) => {
    const { record, route } = plan
    if (!record || !hasAccessFilter(route) || attachments(trial[at]!) === attachments(plan)) return plan
    const refused = plan.parents.map((parent) => markParentNotAccepted(parent, 'LimitExceeded', FAILING))
    return { ...plan, parents: refused, record: withFailingRules(record), entry: undefined }
  })
  return detachOversized(reduced, parents, true)
}

function detachOversized(
  plans: readonly RoutePlan[],
  parents: readonly RouteParent[],
  updatesCounts: boolean,
): readonly RoutePlan[] {
  const records = plans.flatMap(({ record }) => record ?? [])
  const attached = Map.groupBy(
    records.flatMap((record) => [...gatewaysOf(record)].map((gateway) => ({ gateway, record }))),
    ({ gateway }) => gateway,
  )
  // Skip rejected Gateways, which can have the same mesh service name as an accepted Gateway.
  const accepted = parents.filter(({ problem }) => problem === undefined)
  const gateways = new Map(
    [...Map.groupBy(accepted, ({ service }) => service)].map(([Service, own]) => {
      const served = own.flatMap(({ listeners }) => listeners).filter(({ recordName }) => recordName !== undefined)
      const listeners = new Map(served.map(({ recordName = '', plan }) => [recordName, plan]))
      const Listeners = [...listeners].map(([Name, { listener, clientCAs = '' }]) => ({
        Name,
        Hostname: listener.hostname ?? '',
        Port: listener.port,
        ClientCAs: clientCAs,
      }))
      const routes = attached.get(Service)?.map(({ record }) => record) ?? []
      const { kept, omitted } = selectRoutesWithinSizeLimit({ Service, Listeners }, routes)
      const withoutFallback = findRoutesWithoutFallback(Service, Listeners, kept)
      return [
        Service,
        {
          listeners,
          omitted: new Set(omitted),
          withoutFallback,
          sizeOf: createRouteSizeEstimator({ Service, Listeners }),
        },
      ]
    }),
  )
  const quota = new NamespaceQuota(MAX_NAMESPACE_BYTES, MAX_CLUSTER_BYTES)
  return plans.map((plan) => {
    const { record } = plan
    if (record === undefined) return plan
    const { Namespace } = record
    const reasons = new Map<string | undefined, string>()
    for (const name of gatewaysOf(record)) {
      const gateway = gateways.get(name)
      const bytes = gateway?.sizeOf(record) ?? 0
      if (gateway?.omitted.has(record)) reasons.set(name, tooLarge("the Gateway's routes", MAX_GATEWAY_ROUTE_BYTES))
      else if (quota.usedBy(Namespace) + bytes > MAX_NAMESPACE_BYTES)
        reasons.set(name, tooLarge(`the routes of namespace "${Namespace}" on all Gateways`, MAX_NAMESPACE_BYTES))
      else if (!quota.take(Namespace, bytes)) reasons.set(name, tooLarge("the cluster's routes", MAX_CLUSTER_BYTES))
    }
    const warned = plan.parents.map((parent) =>
      gateways.get(parent.gateway ?? '')?.withoutFallback.has(record)
        ? { ...parent, conditions: [...parent.conditions, NO_FALLBACK] }
        : parent,
    )
    if (reasons.size === 0) return { ...plan, parents: warned }
    for (const { Gateway, Listener } of record.Gateways ?? []) {
      const listener = gateways.get(Gateway)?.listeners.get(Listener)
      if (updatesCounts && listener && listener.routes > 0 && reasons.has(Gateway)) listener.routes--
    }
    const Gateways = record.Gateways?.filter(({ Gateway }) => !reasons.has(Gateway)) ?? []
    return {
      ...plan,
      parents: warned.map((parent) => {
        const reason = reasons.get(parent.gateway)
        return reason === undefined ? parent : markParentNotAccepted(parent, 'LimitExceeded', reason)
      }),
      record: Gateways.length > 0 || record.Services?.length ? { ...record, Gateways } : undefined,
      // Drop the config entry too, because it would reattach the route to the gateways whose size limit it exceeds.
      entry: undefined,
    }
  })
}
