/**
 * Watches the data that a sidecar needs to accept traffic for the services in its `additional_proxy_ids`: defaults,
 * intentions and leaf certificates.
 */
import type { NodeService } from '#codec'
import { readSidecarIntentions } from '#endpoints'
import type { InboundServiceInputs, ProxyLeafCertificate } from '#mesh'
import type { ReadTx } from '#state'
import { InboundDefaultsWatch } from './inbound-defaults-watch.ts'
import { LeafCertWatch } from './leaf-watch.ts'
import { jwtProviderNames } from './shared-sidecar-inputs.ts'
import type { WatchFactory } from './watch-factory.ts'
import { type StateWatch, type WatchHandle, WatchMap } from './watches.ts'

/**
 * How long a build waits for a new service's certificate. The wait also delays intention updates for the sidecar's
 * other services.
 */
const LEAF_WAIT_MS = 2_000
/**
 * Placeholder for a certificate that is not issued yet. The service's filter chains are still rendered, and Envoy keeps
 * using any certificate that it received from another Hanse server.
 */
const NO_LEAF: ProxyLeafCertificate = { CertPEM: '', PrivateKeyPEM: '', ValidBefore: '' }

type Entries = Omit<InboundServiceInputs, 'leaf' | 'defaults' | 'serviceProtocol'>

/** The watches for the additional registrations of one sidecar. */
export class AdditionalServicesWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #entries = new WatchMap<StateWatch<Entries>>()
  readonly #defaults: InboundDefaultsWatch
  readonly #leafs: LeafCertWatch

  constructor(factory: WatchFactory) {
    this.#factory = factory
    this.#defaults = new InboundDefaultsWatch(factory.urgent())
    this.#leafs = new LeafCertWatch(factory)
  }

  /**
   * Returns the proxy config inputs for the sidecar's additional services.
   * @param proxies - registrations of distinct services, on which the proxy's token has `service:write`
   * @returns the inputs, and a memoization key whose elements stay identical until an input changes
   */
  async get(
    proxies: readonly NodeService[],
  ): Promise<{ readonly inputs: readonly InboundServiceInputs[]; readonly key: readonly unknown[] }> {
    const services = proxies.map(({ Proxy: own }) => own.DestinationServiceName)
    this.#entries.keepOnly(services)
    this.#leafs.keepOnly(services)
    const leafs = await Promise.all(services.map((service) => this.#leafs.getWithTimeout(service, LEAF_WAIT_MS)))
    const entries = proxies.map((proxy) =>
      this.#entries
        .of(proxy.Proxy.DestinationServiceName, () => this.#factory.urgent().stateWatch())
        .get([proxy], (tx) => entriesOf(tx, proxy, this.#factory.here.defaultAllow)),
    )
    const defaults = this.#defaults.get(services)
    const inputs = entries.map((each, index) => ({ ...each, ...defaults[index]!, leaf: leafs[index] ?? NO_LEAF }))
    return { inputs, key: [...entries, ...defaults, ...leafs] }
  }

  end(): void {
    this.#entries.end()
    this.#defaults.end()
    this.#leafs.end()
  }
}

function entriesOf(tx: ReadTx, proxy: NodeService, defaultAllow: boolean): Entries {
  const intentions = readSidecarIntentions(tx, proxy, defaultAllow)
  return {
    proxy,
    intentions,
    jwtProviders: jwtProviderNames(intentions).flatMap((name) => tx.federationEntries.get('jwt-provider', name) ?? []),
  }
}
