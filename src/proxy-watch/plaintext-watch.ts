/**
 * Watches where a pod's sidecar accepts plaintext because of audit mode or a port exception.
 */
import { foldCase } from '#base'
import type { NamespacePolicy, NodeService } from '#codec'
import { podAddressesOf, readSidecarPolicy } from '#endpoints'
import type { PlaintextAccess } from '#mesh'
import { acquirePlaintextSources } from './plaintext-sources.ts'
import type { WatchFactory } from './watch-factory.ts'
import { reuseIfEqual, type StateWatch, type WatchHandle } from './watches.ts'

/** The watches for one sidecar. */
export class PlaintextWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #policy: StateWatch<NamespacePolicy | undefined>
  #sources: ReturnType<typeof acquirePlaintextSources> | undefined
  #access: PlaintextAccess | undefined
  #hasEnded = false

  constructor(factory: WatchFactory) {
    this.#factory = factory
    this.#policy = factory.urgent().stateWatch()
  }

  /** Returns the same object until its content changes; undefined if the sidecar accepts no plaintext. */
  get(proxy: NodeService, additional: readonly NodeService[]): PlaintextAccess | undefined {
    // A build can outlast its proxy, and must not start watches that nothing ends.
    if (this.#hasEnded) return this.#access
    const policy = this.#policy.get([proxy], (tx) => readSidecarPolicy(tx, proxy))
    if (!policy && !this.#sources) return undefined
    const isOwn = (service: string) =>
      [proxy, ...additional].some((each) => foldCase(each.Proxy.DestinationServiceName) === foldCase(service))
    const Ports = [...new Set(policy?.Exceptions?.flatMap(({ Service, Port }) => (isOwn(Service) ? Port : [])))]
    const Audit = policy?.Audit ?? false
    const before = this.#sources
    const pod = { identity: proxy, additional, Audit, Ports }
    this.#sources = Audit || Ports.length > 0 ? acquirePlaintextSources(this.#factory, pod) : undefined
    before?.end()
    const sources = this.#sources?.part.get()
    this.#access = sources && reuseIfEqual(this.#access, { Audit, Ports, Addresses: podAddressesOf(proxy), ...sources })
    return this.#access
  }

  end(): void {
    this.#hasEnded = true
    this.#policy.end()
    this.#sources?.end()
  }
}
