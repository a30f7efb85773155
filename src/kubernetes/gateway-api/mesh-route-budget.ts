/**
 * Limits how much sidecar configuration the mesh (GAMMA) routes of one namespace, and of the cluster, can generate.
 *
 * Envoy needs a copy of a route for each port of its parents, and the servers watch each backend for each calling
 * service. Limits on route size and route count alone do not bound these two costs.
 */

import type { GatewayTarget, KubernetesRoute } from '#codec'
import { estimateRouteBytesPerHost, externalAuthOf } from '#mesh'
import { NamespaceQuota } from '../api/namespace-quota.ts'
import { type Condition, createCondition } from './objects.ts'

const MAX_BYTES = 8 * 1024 * 1024
const MAX_BACKENDS = 2_000
/** A sidecar that may call every service gets the routes of all namespaces. */
const MAX_CLUSTER_BYTES = 16 * MAX_BYTES
const MAX_CLUSTER_BACKENDS = 16 * MAX_BACKENDS

/** Returns the targets of a route's backends, mirrors and authorization services. */
export function routeTargets({ Rules }: KubernetesRoute): readonly GatewayTarget[] {
  return (Rules ?? []).flatMap((rule) => {
    const { Backends, Filters } = rule
    const filters = [Filters, ...(Backends ?? []).map((backend) => backend.Filters)]
    const all = [...(Backends ?? []), ...filters.flatMap(({ Mirrors }) => Mirrors ?? []), ...externalAuthOf(rule)]
    return all.map(({ Target }) => Target)
  })
}

const backendsOf = (route: KubernetesRoute) =>
  routeTargets(route).map(({ Service, Port, ClusterSet }) => `${Service} ${Port} ${ClusterSet}`)

export class MeshRouteSizeLimiter {
  readonly #bytes = new NamespaceQuota(MAX_BYTES, MAX_CLUSTER_BYTES)
  #backendCount = 0
  readonly #backends = new Map<string, Set<string>>()

  /**
   * Charges a route to its namespace's budget, once for each Service or ServiceImport port that it attaches to. Call it
   * for the oldest route first.
   *
   * @returns an `Accepted=False` condition if the route exceeds the budget
   */
  take(route: KubernetesRoute, ports: number): Condition | undefined {
    if (ports === 0) return undefined
    const { Namespace } = route
    const backends = this.#backends.get(Namespace) ?? new Set()
    const routeBytes = ports * estimateRouteBytesPerHost(route)
    const bytes = this.#bytes.usedBy(Namespace) + routeBytes
    const added = new Set(backendsOf(route).filter((backend) => !backends.has(backend)))
    const exceeded = (what: string) =>
      createCondition('Accepted', false, 'LimitExceeded', `the mesh routes of namespace "${Namespace}" would ${what}`)
    if (bytes > MAX_BYTES)
      return exceeded(`take up ${bytes} bytes of a sidecar's configuration; the limit is ${MAX_BYTES}`)
    if (backends.size + added.size > MAX_BACKENDS) return exceeded(`have more than ${MAX_BACKENDS} backends`)
    if (this.#backendCount + added.size > MAX_CLUSTER_BACKENDS || !this.#bytes.take(Namespace, routeBytes)) {
      return exceeded(`exceed the cluster's limit of ${MAX_CLUSTER_BYTES} bytes or ${MAX_CLUSTER_BACKENDS} backends`)
    }
    this.#backendCount += added.size
    for (const backend of added) backends.add(backend)
    this.#backends.set(Namespace, backends)
    return undefined
  }
}
