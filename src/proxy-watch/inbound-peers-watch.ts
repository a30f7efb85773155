/**
 * Watches the intentions for the peers that a sidecar's services are exported to. Without an export, it watches nothing.
 */
import { configEntrySourceForReads } from '#endpoints'
import {
  CALLS_FROM_PEERS,
  type DestinationIntentions,
  exportedNamesOf,
  matchIntentions,
  type PeerExports,
  type ProxyConfig,
  withInboundPeers,
} from '#mesh'
import type { ReadTx } from '#state'
import { jwtProviderNames } from './shared-sidecar-inputs.ts'
import type { WatchFactory } from './watch-factory.ts'
import type { StateWatch, WatchHandle } from './watches.ts'

function readIntentions(tx: ReadTx, name: string): DestinationIntentions {
  const all = matchIntentions(configEntrySourceForReads(tx), { by: 'destination', name })
  const intentions = all.filter(({ SourcePeer }) => SourcePeer !== '')
  const providers = jwtProviderNames(intentions).flatMap((each) => tx.federationEntries.get('jwt-provider', each) ?? [])
  return { intentions, providers }
}

/** The watch for one proxy. */
export class InboundPeersWatch implements WatchHandle {
  readonly #intentions: StateWatch<ReadonlyMap<string, DestinationIntentions>>

  constructor(factory: WatchFactory) {
    this.#intentions = factory.urgent().stateWatch()
  }

  /** @param hasLanes - only lanes can close the connections of one peer, so any other proxy admits none */
  apply(config: ProxyConfig, exports: readonly PeerExports[], hasLanes: boolean): ProxyConfig {
    if (config.Kind !== 'connect-proxy' && config.Kind !== 'terminating-gateway') return config
    const exported = config.Services.map((each) => ('Service' in each ? each.Service : each.Name)).filter((name) =>
      exports.some((each) => exportedNamesOf(each, name).length > 0),
    )
    if (exported.length > 0 && hasLanes && config.Kind === 'connect-proxy') {
      const read = (tx: ReadTx) => new Map(exported.map((name) => [name, readIntentions(tx, name)]))
      const intentions = this.#intentions.get(exported, read)
      return withInboundPeers(config, exports, (service) => intentions.get(service)!)
    }
    this.end()
    const refused = exported.map(
      (name) => `${CALLS_FROM_PEERS} to "${name}", which need a sidecar with Envoy 1.38 or later`,
    )
    return refused.length === 0 ? config : { ...config, Unsupported: [...config.Unsupported, ...refused] }
  }

  end(): void {
    this.#intentions.end()
  }
}
