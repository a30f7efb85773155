/**
 * Delays routes until the endpoints of their new backends are published. A canary's Service and the route to it are
 * often applied together, and the route would otherwise lead to no endpoint for a moment.
 */
import { type Clock, SECOND_MS, sleep } from '#base'
import type { KubernetesRoute } from '#codec'

/** Short, because the changes to all other routes wait too. */
const MAX_WAIT_MS = 5 * SECOND_MS
const POLL_MS = 50

/** The `namespace/name` of the routes' backend Services. */
const backendsOf = (routes: readonly KubernetesRoute[]): readonly string[] =>
  routes
    .flatMap(({ Rules }) => (Rules ?? []).flatMap(({ Backends }) => Backends ?? []))
    .flatMap(({ Target: { Record } }) => (Record === '' ? [] : Record.split('/', 2).join('/')))

/** Waits once for each backend, so that a Service that never settles delays no later change. */
export class NewBackendGate {
  /** Whether the servers have the current endpoints of the Service `namespace/name`. */
  isPublished: (key: string) => boolean = () => true
  #known: ReadonlySet<string> = new Set()

  /** @param routesNow - returns the planned routes, which may change during the wait */
  async wait(
    routesNow: () => readonly KubernetesRoute[],
    { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
  ): Promise<void> {
    const untilMs = clock.nowMs() + MAX_WAIT_MS
    const isMissing = (key: string) => !this.#known.has(key) && !this.isPublished(key)
    while (clock.nowMs() < untilMs && backendsOf(routesNow()).some(isMissing)) await sleep(clock, POLL_MS, signal)
    this.#known = new Set(backendsOf(routesNow()))
  }
}
