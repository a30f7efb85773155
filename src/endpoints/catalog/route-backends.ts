/**
 * Hanse.RouteBackends: which services a datacenter's Gateway API routes send calls to.
 *
 * It needs the same permission as a traffic query, so it works wherever that does, also for a local token of another
 * datacenter. The reply therefore holds only names: a route's matches and filters may contain secrets.
 */

import {
  DCSpecificRequest,
  GatewayBackend,
  GatewayFilters,
  GatewayMirror,
  GatewayParentRef,
  GatewayRule,
  GatewayTarget,
  IndexedGatewayApi,
  KubernetesRoute,
  ServiceParentRef,
} from '#codec'
import { unsealRule } from '#mesh'
import { defineReadOperation } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'

const targetName = ({ Service }: GatewayTarget) => GatewayTarget.of({ Service })

const onlyMirrors = ({ Mirrors }: GatewayFilters) =>
  GatewayFilters.of({ Mirrors: (Mirrors ?? []).map(({ Target }) => GatewayMirror.of({ Target: targetName(Target) })) })

const onlyNames = ({ ID, Cluster, Gateways, Services, Rules }: KubernetesRoute) =>
  KubernetesRoute.of({
    ID,
    Cluster,
    Gateways: (Gateways ?? []).map(({ Gateway }) => GatewayParentRef.of({ Gateway })),
    Services: (Services ?? []).map(({ Service, CallerNamespace }) => ServiceParentRef.of({ Service, CallerNamespace })),
    Rules: (Rules ?? []).map(unsealRule).map(({ Filters, Backends }) =>
      GatewayRule.of({
        Filters: onlyMirrors(Filters),
        Backends: (Backends ?? []).map(({ Target, Weight, Filters: own }) =>
          GatewayBackend.of({ Target: targetName(Target), Weight, Filters: onlyMirrors(own) }),
        ),
      }),
    ),
  })

const parentsOf = ({ Gateways, Services }: KubernetesRoute): string[] => [
  ...(Gateways ?? []).map(({ Gateway }) => Gateway),
  ...(Services ?? []).map(({ Service }) => Service),
]

/** Lists the parents and backends of the routes. As with a discovery chain, the token must be able to read the parents. */
export const listRouteBackends = defineReadOperation({
  name: 'Hanse.RouteBackends',
  args: DCSpecificRequest,
  reply: IndexedGatewayApi,
  scope: 'datacenter',
  query: (tx) =>
    IndexedGatewayApi.of({
      Routes: tx.kubernetesRoutes
        .all()
        .filter((route) => parentsOf(route).length > 0)
        .map(onlyNames),
    }),
  filter(reply, { allows }) {
    const isVisible = (route: KubernetesRoute) => parentsOf(route).every((name) => allows.serviceRead(name))
    const { items, filtered } = filterVisibleItems(reply.Routes, isVisible)
    return { reply: { ...reply, Routes: items }, filtered }
  },
})
