/**
 * Watches the defaults with which sidecars accept a service's calls. All sidecars share the watch, because a local
 * entry can depend on every pod of its service.
 */
import type { ServiceConfigResponse } from '#codec'
import { configEntrySourceForReads } from '#endpoints'
import { resolveServiceConfig } from '#mesh'
import type { ReadTx } from '#state'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { DistinctStateWatch, type WatchHandle, WatchMap } from './watches.ts'

interface InboundDefaults {
  readonly defaults: ServiceConfigResponse
  /** The protocol in the service's own service-defaults entry; empty if there is none. */
  readonly serviceProtocol: string
}

function readInboundDefaults(tx: ReadTx, service: string): InboundDefaults {
  const entries = configEntrySourceForReads(tx)
  return {
    defaults: resolveServiceConfig(entries, { service, mode: '', meshGatewayMode: '', upstreams: [] }),
    serviceProtocol: entries.get('service-defaults', service)?.Protocol ?? '',
  }
}

/** One sidecar's references to the shared watches. */
export class InboundDefaultsWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #refs = new WatchMap<WatchRef<DistinctStateWatch<InboundDefaults>>>()

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /** Returns the defaults of each service, as the same object until they change, and stops watching other services. */
  get(services: readonly string[]): readonly InboundDefaults[] {
    const { state } = this.#factory.dependencies
    const use = (service: string) =>
      this.#factory.serverWatch(
        `inbound defaults ${service}`,
        (onChange) => new DistinctStateWatch(state, (tx) => readInboundDefaults(tx, service), onChange),
      )
    this.#refs.keepOnly(services)
    return services.map((service) => this.#refs.of(service, () => use(service)).part.get())
  }

  end(): void {
    this.#refs.end()
  }
}
