/**
 * Limits how much sidecar configuration the mesh (GAMMA) routes of one namespace can generate. No I/O.
 *
 * Envoy needs a copy of a route for each port of its parents, and the servers watch each backend for each calling
 * service. Limits on route size and route count alone do not bound these two costs.
 */
import type { KubernetesRoute } from '#codec'
import { estimateRouteBytesPerHost } from '#mesh'
import { type Condition, createCondition } from './objects.ts'

const MAX_BYTES = 8 * 1024 * 1024
const MAX_BACKENDS = 2_000

function backendsOf({ Rules }: KubernetesRoute): readonly string[] {
  return (Rules ?? []).flatMap(({ Backends, Filters }) => {
    const filters = [Filters, ...(Backends ?? []).map((backend) => backend.Filters)]
    const all = [...(Backends ?? []), ...filters.flatMap(({ Mirrors }) => Mirrors ?? [])]
    return all.map(({ Target: { Service, Port, ClusterSet } }) => `${Service} ${Port} ${ClusterSet}`)
  })
}

export class MeshRouteSizeLimiter {
  readonly #used = new Map<string, { readonly bytes: number; readonly backends: Set<string> }>()

  /**
   * Charges a route to its namespace's budget, once for each Service or ServiceImport port that it attaches to. Call it
   * for the oldest route first.
   *
   * @returns an `Accepted=False` condition if the route exceeds the budget
   */
  take(route: KubernetesRoute, ports: number): Condition | undefined {
    if (ports === 0) return undefined
    const used = this.#used.get(route.Namespace) ?? { bytes: 0, backends: new Set<string>() }
    const bytes = used.bytes + ports * estimateRouteBytesPerHost(route)
    const added = new Set(backendsOf(route).filter((backend) => !used.backends.has(backend)))
    const exceeded = (what: string) =>
      createCondition(
        'Accepted',
        false,
        'LimitExceeded',
        `the mesh routes of namespace "${route.Namespace}" would ${what}`,
      )
    if (bytes > MAX_BYTES)
      return exceeded(`take up ${bytes} bytes of a sidecar's configuration; the limit is ${MAX_BYTES}`)
    if (used.backends.size + added.size > MAX_BACKENDS) return exceeded(`have more than ${MAX_BACKENDS} backends`)
    for (const backend of added) used.backends.add(backend)
    this.#used.set(route.Namespace, { ...used, bytes })
    return undefined
  }
}
