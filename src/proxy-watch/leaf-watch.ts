/**
 * Watches the leaf certificates of the services that a proxy represents.
 */
import type { ProxyLeafCertificate } from '#mesh'
import type { LeafCertSource } from './dependencies.ts'
import type { WatchFactory } from './watch-factory.ts'
import { type BlockingQueryFn, type QueryWatch, WatchMap } from './watches.ts'

/** How long to wait for the first leaf certificate before failing the request, so that the proxy retries. */
const FIRST_LEAF_WAIT_MS = 10_000
/** Wait time of the blocking query for a renewed leaf. */
const NEXT_LEAF_WAIT_MS = 300_000

/** How long a gateway's other changes wait for a certificate with new host names. */
const HOST_LEAF_WAIT_MS = 2_000

/** The query outlives the proxy that needed it first, so it must not refer to that proxy. */
const leafQuery =
  (leafs: LeafCertSource, service: string, hostNames?: readonly string[]): BlockingQueryFn<ProxyLeafCertificate> =>
  async (minIndex, signal) => {
    const waitMs = minIndex === 0 ? FIRST_LEAF_WAIT_MS : NEXT_LEAF_WAIT_MS
    const { certificate, index } = await leafs.get(service, { minIndex, waitMs, signal, hostNames })
    const { CertPEM, PrivateKeyPEM, ValidBefore } = certificate
    return { value: { CertPEM, PrivateKeyPEM, ValidBefore }, index }
  }

/** The leaf certificate watches of one proxy, whose token must have `service:write` on each service. */
export class LeafCertWatch {
  readonly #factory: WatchFactory
  /** The leaf certificate watches, keyed by service name. */
  readonly #leafs = new WatchMap<QueryWatch<ProxyLeafCertificate>>()

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /** Stops watching the leaf certificates of all services except the given ones. */
  keepOnly(services: Iterable<string>): void {
    this.#leafs.keepOnly(services)
  }

  /**
   * Returns a service's leaf certificate.
   *
   * @throws CA_NOT_READY until the CA is initialized
   */
  get(service: string): Promise<ProxyLeafCertificate> {
    return this.#watchOf(service).get()
  }

  /** Returns a service's leaf certificate, or undefined if it is not issued within `waitMs`. */
  getWithTimeout(service: string, waitMs: number): Promise<ProxyLeafCertificate | undefined> {
    return this.#watchOf(service).getWithTimeout(waitMs)
  }

  #watchOf(service: string): QueryWatch<ProxyLeafCertificate> {
    const { leafs } = this.#factory.dependencies
    return this.#leafs.of(service, () => this.#factory.serverQuery(`leaf ${service}`, leafQuery(leafs, service)))
  }

  /** Stops all watches. */
  end(): void {
    this.#leafs.end()
  }
}

/** Watches the certificate with an ingress gateway's host names. */
export class HostLeafWatch {
  readonly #factory: WatchFactory
  readonly #watch = new WatchMap<QueryWatch<ProxyLeafCertificate>>()
  #last: ProxyLeafCertificate | undefined
  #isFirst = true

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /**
   * Returns the certificate with these names, or the previous one until it is issued. No names need no certificate.
   *
   * @throws CA_NOT_READY until the CA is initialized
   */
  async get(service: string, hostNames: readonly string[]): Promise<ProxyLeafCertificate | undefined> {
    const key = `host leaf ${JSON.stringify([service, hostNames])}`
    this.#watch.keepOnly([key])
    if (hostNames.length === 0) {
      this.#last = undefined
      this.#isFirst = false
      return undefined
    }
    const query = leafQuery(this.#factory.dependencies.leafs, service, hostNames)
    const watch = this.#watch.of(key, () => this.#factory.serverQuery(key, query))
    // After a server's restart, Envoy has a previous certificate that this watch lacks, and must not lose its names.
    this.#last = this.#isFirst ? await watch.get() : ((await watch.getWithTimeout(HOST_LEAF_WAIT_MS)) ?? this.#last)
    this.#isFirst = false
    return this.#last
  }

  end(): void {
    this.#watch.end()
  }
}
