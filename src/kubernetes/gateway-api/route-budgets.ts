/**
 * Detaches the routes whose copies would take too much memory in Envoy and in the servers. No I/O.
 *
 * The servers enforce the limit of one gateway too, but only the controller can report it in a route's status.
 */
import type { KubernetesRoute } from '#codec'
import { fittingRoutes, MAX_GATEWAY_BYTES, routeSizesIn } from '#mesh'
import type { RoutePlan } from './planned-route.ts'
import type { RouteParent } from './route-parents.ts'
import { refused } from './route-status.ts'

/** The limit for one namespace's routes on all gateways, so that more Gateways do not give a tenant more memory. */
const MAX_NAMESPACE_BYTES = 4 * MAX_GATEWAY_BYTES

const tooLarge = (what: string, limit: number): string =>
  `${what} would take more than ${limit / 1024 ** 2} MiB when repeated for each listener, hostname, match and backend`

const gatewaysOf = ({ Gateways }: KubernetesRoute) => new Set(Gateways?.map(({ Gateway }) => Gateway))

/**
 * Returns the plans without the attachments that exceed a limit, and stops counting those in their listeners.
 *
 * @param plans - from the oldest route to the newest
 */
export function withinBudgets(plans: readonly RoutePlan[], parents: readonly RouteParent[]): readonly RoutePlan[] {
  const records = plans.flatMap(({ record }) => record ?? [])
  const attached = Map.groupBy(
    records.flatMap((record) => [...gatewaysOf(record)].map((gateway) => ({ gateway, record }))),
    ({ gateway }) => gateway,
  )
  // A rejected Gateway can have the identity of an accepted one.
  const accepted = parents.filter(({ problem }) => problem === undefined)
  const gateways = new Map(
    [...Map.groupBy(accepted, ({ service }) => service)].map(([Service, own]) => {
      const served = own.flatMap(({ listeners }) => listeners).filter(({ recordName }) => recordName !== undefined)
      const listeners = new Map(served.map(({ recordName = '', plan }) => [recordName, plan]))
      const Listeners = [...listeners].map(([Name, { listener }]) => ({ Name, Hostname: listener.hostname ?? '' }))
      const routes = attached.get(Service)?.map(({ record }) => record) ?? []
      const omitted = new Set(fittingRoutes({ Service, Listeners }, routes).omitted)
      return [Service, { listeners, omitted, sizeOf: routeSizesIn({ Service, Listeners }) }]
    }),
  )
  const used = new Map<string, number>()
  return plans.map((plan) => {
    const { record } = plan
    if (record === undefined) return plan
    const { Namespace } = record
    const reasons = new Map<string | undefined, string>()
    for (const name of gatewaysOf(record)) {
      const gateway = gateways.get(name)
      const bytes = (used.get(Namespace) ?? 0) + (gateway?.sizeOf(record) ?? 0)
      if (gateway?.omitted.has(record)) reasons.set(name, tooLarge("the Gateway's routes", MAX_GATEWAY_BYTES))
      else if (bytes <= MAX_NAMESPACE_BYTES) used.set(Namespace, bytes)
      else reasons.set(name, tooLarge(`the routes of namespace "${Namespace}" on all Gateways`, MAX_NAMESPACE_BYTES))
    }
    if (reasons.size === 0) return plan
    for (const { Gateway, Listener } of record.Gateways ?? []) {
      const listener = gateways.get(Gateway)?.listeners.get(Listener)
      if (listener && reasons.has(Gateway)) listener.routes--
    }
    const Gateways = record.Gateways?.filter(({ Gateway }) => !reasons.has(Gateway)) ?? []
    return {
      ...plan,
      parents: plan.parents.map((parent) => {
        const reason = reasons.get(parent.gateway)
        return reason === undefined ? parent : refused(parent, 'LimitExceeded', reason)
      }),
      record: Gateways.length > 0 || record.Services?.length ? { ...record, Gateways } : undefined,
      // The entry would bind the route to the same gateways.
      entry: undefined,
    }
  })
}
