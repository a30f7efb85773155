/**
 * The outbound listeners and routes of all sidecars that have the same settings. Each upstream's filter chain and routes
 * are rendered once, and the listeners once for each upstream set and each history of retained filter chains.
 */

import { countRecomputation, ObjectIdentityMemo, WeakValueMap } from '#base'
import type { TransparentProxyRules } from '#mesh'
import { renderAddressTables } from '../address-tables.ts'
import { EMPTY_TABLE, type ResourceTable } from '../delta/resource-table.ts'
import { type ListenerContext, type OutboundPart, renderListenerPart, withChainHistory } from '../outbound-pipeline.ts'
import type { OutboundSettings, UpstreamSet } from '../resources/sidecar-parts.ts'
import { StageMemo } from '../resources/stage-memo.ts'
import { acceptedListenerNames } from '../stability/chain-aliases.ts'
import { versionSuffixOf } from '../stability/chain-history.ts'
import type { ListenerVersions } from '../stability/retained-chains.ts'
import { encodePart, keyOf, type SharedHandover, type SharingDependencies, tableOf } from './encoded-part.ts'
import type { ClusterFacts } from './shared-clusters.ts'

/** Limits the histories that are remembered for one set, since a client can report any number. */
const MAX_HISTORIES = 256

/** The listeners of one upstream set, without retained filter chains. */
export interface SetListeners {
  readonly part: OutboundPart
  /** By the chain histories that an Envoy has. The client chooses these, so only an exact match may share a result. */
  readonly byHistory: WeakValueMap<ListenerTables>
  /** By the resulting versions, because most histories lead to the same resources. */
  readonly byResult: WeakValueMap<ListenerTables>
  /** The tables without a history. Every stream starts with them, but may use them only for a moment. */
  initial?: ListenerTables
}

/** The listeners and routes that follow one history. */
export interface ListenerTables extends Readonly<Record<'listeners' | 'routes', ResourceTable>> {
  readonly source: SetListeners
  readonly handovers: readonly SharedHandover[]
}

/** Renders and memoizes listeners. Results live as long as a stream uses them. */
export class SharedListeners {
  readonly #settings: OutboundSettings
  readonly #context: ListenerContext
  readonly #dependencies: SharingDependencies
  readonly #sets = new ObjectIdentityMemo<WeakValueMap<SetListeners>>()
  readonly #addresses = new ObjectIdentityMemo<ResourceTable>()

  constructor(settings: OutboundSettings, context: ListenerContext, dependencies: SharingDependencies) {
    this.#settings = settings
    this.#context = { ...context, memo: new StageMemo() }
    this.#dependencies = dependencies
  }

  /** @param set - an interned set */
  of(set: UpstreamSet, { key, destinations, usedExtensions }: ClusterFacts): SetListeners {
    const versions = this.#sets.get([set], () => new WeakValueMap())
    return versions.get(key, () => {
      countRecomputation(this.#dependencies.metrics, 'listeners')
      const config = { ...this.#settings, ...set, Clusters: destinations }
      const part = renderListenerPart(config, this.#context, usedExtensions)
      return { part, byHistory: new WeakValueMap(MAX_HISTORIES), byResult: new WeakValueMap() }
    })
  }

  /** Returns the address tables for a set's listener. @param rules - the complete rules, from which the set was derived */
  addressesOf(set: UpstreamSet, rules: TransparentProxyRules): ResourceTable {
    if (rules === set.Transparent) return EMPTY_TABLE
    return this.#addresses.get([rules], () => {
      const tables = renderAddressTables({ ...this.#settings, ...set }, rules)
      const encoded = tables.map((each) => this.#dependencies.encoder.encodeOne('extensionConfigs', each))
      return new Map(encoded.map((each) => [each.name, each]))
    })
  }

  /** Returns the tables for an Envoy that has accepted these versions of its listeners. */
  tablesOf(source: SetListeners, accepted: ListenerVersions): ListenerTables {
    const { resources } = source.part
    const { encoder, metrics } = this.#dependencies
    // Without the content hash, which differs between Envoys that have the same chains and other pod IPs.
    const history = resources.listeners
      .map(acceptedListenerNames(accepted))
      .map((name) => [name, versionSuffixOf(accepted.get(name))] as const)
    const tables = source.byHistory.get(keyOf(history), () => {
      countRecomputation(metrics, 'listener_table')
      const context = { ...this.#context, listenerVersions: new Map(history) }
      const part = encodePart(withChainHistory(this.#settings, source.part, context), encoder)
      const { listeners, routes, handovers } = part
      const key = keyOf([[...listeners, ...routes].map(({ version }) => version), handovers])
      return source.byResult.get(key, () => ({
        source,
        handovers,
        listeners: tableOf([part], 'listeners'),
        routes: tableOf([part], 'routes'),
      }))
    })
    if (history.every(([, version]) => version === '')) source.initial = tables
    return tables
  }
}
