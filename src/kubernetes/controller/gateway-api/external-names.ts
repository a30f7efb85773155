/**
 * Resolves the names of the ExternalName Services that routes use as backends.
 *
 * Proxies never resolve such a name themselves: it can point to anything at any time, including Envoy's admin port.
 * They get only addresses that the controller has checked.
 */
import { NODATA, NOTFOUND, Resolver } from 'node:dns/promises'
import { isDeepStrictEqual } from 'node:util'
import { SECOND_MS } from '#base'
import type { InformerDependencies } from '../../api/informer.ts'
import { NamespaceQuota } from '../../api/namespace-quota.ts'

const REFRESH_MS = 10 * SECOND_MS
const QUERY_TIMEOUT_MS = SECOND_MS
const MAX_BACKENDS_PER_NAMESPACE = 32
const MAX_BACKENDS = 512
const MAX_ADDRESSES = 32

/** The addresses of a name, or why it has none. */
export type Resolution = readonly string[] | string

const codeOf = (error: unknown) => (error as NodeJS.ErrnoException).code

export class ExternalNameResolver {
  readonly #dns = new Resolver({ timeout: QUERY_TIMEOUT_MS, tries: 2 })
  readonly #onChange: () => void
  readonly #resolutions = new Map<string, Resolution>()
  readonly #queries = new Map<string, Promise<void>>()
  /** The names that the current plan uses. */
  readonly #used = new Set<string>()
  /** The queries whose results the current plan lacks. */
  #missing: Promise<void>[] = []
  #quota = new NamespaceQuota(MAX_BACKENDS_PER_NAMESPACE, MAX_BACKENDS)

  /** @param servers - the DNS servers; defaults to those in /etc/resolv.conf */
  constructor({ clock, signal }: InformerDependencies, onChange: () => void, servers?: readonly string[]) {
    this.#onChange = onChange
    if (servers) this.#dns.setServers(servers)
    const timer = clock.every(REFRESH_MS, () => this.#refresh())
    signal.addEventListener('abort', () => {
      timer.cancel()
      this.#dns.cancel()
    })
  }

  /** Starts a new plan. The names that it does not use are dropped. */
  startPlan(): void {
    this.#used.clear()
    this.#missing = []
    this.#quota = new NamespaceQuota(MAX_BACKENDS_PER_NAMESPACE, MAX_BACKENDS)
  }

  /**
   * Returns the cached resolution of a name; undefined until its first query has ended. Call it once for each backend
   * of a plan, for the oldest route first.
   */
  use(namespace: string, name: string): Resolution | undefined {
    if (!this.#quota.take(namespace, 1)) {
      return `the limit is ${MAX_BACKENDS_PER_NAMESPACE} ExternalName backends in a namespace and ${MAX_BACKENDS} in the cluster`
    }
    this.#used.add(name)
    if (!this.#resolutions.has(name)) this.#missing.push(this.#query(name))
    return this.#resolutions.get(name)
  }

  /** Waits until each name of the plan has a resolution. @returns whether each had one already */
  async settle(): Promise<boolean> {
    return (await Promise.all(this.#missing)).length === 0
  }

  #refresh(): void {
    for (const name of this.#resolutions.keys()) {
      if (this.#used.has(name)) void this.#query(name)
      else this.#resolutions.delete(name)
    }
  }

  #query(name: string): Promise<void> {
    const running = this.#queries.get(name)
    if (running) return running
    const query = this.#resolve(name).then((resolution) => {
      this.#queries.delete(name)
      if (isDeepStrictEqual(resolution, this.#resolutions.get(name))) return
      this.#resolutions.set(name, resolution)
      this.#onChange()
    })
    this.#queries.set(name, query)
    return query
  }

  async #resolve(name: string): Promise<Resolution> {
    try {
      const addresses = await this.#dns
        .resolve4(name)
        .catch((error: unknown) => (codeOf(error) === NODATA ? this.#dns.resolve6(name) : Promise.reject(error)))
      return addresses.sort().slice(0, MAX_ADDRESSES)
    } catch (error) {
      const problem = `failed to resolve "${name}": ${codeOf(error)}`
      // An outage of DNS must not take a working backend down.
      const isGone = codeOf(error) === NODATA || codeOf(error) === NOTFOUND
      return isGone ? problem : (this.#resolutions.get(name) ?? problem)
    }
  }
}
