/**
 * Watches the implicit upstreams of a sidecar in transparent proxy mode.
 *
 * Each input and what it depends on:
 * - reachable services: virtual IPs, intentions, service settings; one query that all sidecars of the service share
 * - each upstream query: the settings of that service and of the sidecar
 */
import { type IndexedVirtualUpstreams, ServiceSpecificRequest, type VirtualUpstream } from '#codec'
import { catalog } from '#endpoints'
import {
  calledName,
  isTransparent,
  type UpstreamContext,
  type UpstreamQuestion,
  upstreamId,
  virtualQuestion,
} from '#mesh'
import type { PartFactory } from './part-factory.ts'
import { DerivedPart, type FollowedPart, NamedParts } from './parts.ts'

/** A sidecar's implicit upstreams and their queries, in the same order. */
export interface TransparentQuestions {
  readonly called: readonly VirtualUpstream[]
  readonly questions: readonly UpstreamQuestion[]
}

/** The watches for one sidecar's implicit upstreams. */
export class TransparentParts {
  readonly #factory: PartFactory
  /** Keyed by service. Has one entry, or none if the sidecar is not in transparent proxy mode. */
  readonly #called = new NamedParts<FollowedPart<IndexedVirtualUpstreams>>()
  /** By upstream. */
  readonly #questions = new NamedParts<DerivedPart<UpstreamQuestion>>()

  constructor(factory: PartFactory) {
    this.#factory = factory
  }

  /** @returns undefined if the sidecar is not in transparent proxy mode */
  async get(context: UpstreamContext): Promise<TransparentQuestions | undefined> {
    if (!isTransparent(context)) {
      this.end()
      return undefined
    }
    const { proxy, defaults, trustDomain, datacenter } = context
    const ServiceName = proxy.Proxy.DestinationServiceName
    this.#called.keepOnly([ServiceName])
    const follow = () => this.#factory.read(catalog.virtualUpstreams, ServiceSpecificRequest.of({ ServiceName }))
    const { Upstreams } = await this.#called.of(ServiceName, follow).get()
    const called = Upstreams ?? []
    const ids = called.map(({ Service, Port, Datacenter }) =>
      upstreamId(calledName(Service, Port), Datacenter, datacenter),
    )
    this.#questions.keepOnly(ids)
    const questions = called.map((each, index) =>
      this.#questions
        .of(ids[index]!, () => new DerivedPart())
        .get([trustDomain, proxy, defaults, each.MeshGateway], () => virtualQuestion(context, each)),
    )
    return { called, questions }
  }

  /** Stops all watches. */
  end(): void {
    for (const part of [this.#called, this.#questions]) part.end()
  }
}
