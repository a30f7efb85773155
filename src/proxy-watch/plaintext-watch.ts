/**
 * Watches where a pod's sidecar accepts plaintext because of audit mode or a port exception, and which pods it refuses
 * there and on permissive ports.
 */
import { foldCase } from '#base'
import type { NamespacePolicy, NodeService } from '#codec'
import { podAddressesOf, readSidecarPolicy } from '#endpoints'
import {
  applicationPortsOf,
  hasFixedIdentity,
  isPermissiveMtls,
  type PlaintextAccess,
  type UpstreamContext,
} from '#mesh'
import { acquirePlaintextSources } from './plaintext-sources.ts'
import type { WatchFactory } from './watch-factory.ts'
import { reuseIfEqual, type StateWatch, type WatchHandle } from './watches.ts'

type Registration = Pick<UpstreamContext, 'proxy' | 'defaults'>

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

  /**
   * Returns the same object until its content changes; undefined if there is nothing to admit or refuse.
   *
   * @param served - the inputs of the public listener, so that a permissive port never opens before its refusals
   */
  get(
    proxy: NodeService,
    additional: readonly NodeService[],
    served: readonly Registration[],
  ): PlaintextAccess | undefined {
    // A build can outlast its proxy, and must not start watches that nothing ends.
    if (this.#hasEnded) return this.#access
    const policy = this.#policy.get([proxy], (tx) => readSidecarPolicy(tx, proxy))
    const permissive = hasFixedIdentity(proxy) ? served.filter(isPermissiveMtls).flatMap(applicationPortsOf) : []
    if (!policy && permissive.length === 0 && !this.#sources) return undefined
    const isOwn = (service: string) =>
      [proxy, ...additional].some((each) => foldCase(each.Proxy.DestinationServiceName) === foldCase(service))
    const Ports = [...new Set(policy?.Exceptions?.flatMap(({ Service, Port }) => (isOwn(Service) ? Port : [])))]
    const Audit = policy?.Audit ?? false
    const before = this.#sources
    const pod = { identity: proxy, additional, Audit, Ports: [...Ports, ...permissive] }
    this.#sources = Audit || pod.Ports.length > 0 ? acquirePlaintextSources(this.#factory, pod) : undefined
    before?.end()
    const sources = this.#sources?.part.get()
    const isNeeded = sources && (Audit || Ports.length > 0 || sources.Denied.length > 0)
    this.#access = isNeeded
      ? reuseIfEqual(this.#access, { Audit, Ports, Addresses: podAddressesOf(proxy), ...sources })
      : undefined
    return this.#access
  }

  end(): void {
    this.#hasEnded = true
    this.#policy.end()
    this.#sources?.end()
  }
}
