/**
 * The outbound clusters and endpoints of all proxies that have the same settings. Each upstream cluster is rendered
 * once, and each list of clusters is assembled once. An endpoint change repeats only these two steps.
 */
import { isDeepStrictEqual } from 'node:util'
import { countRecomputation, ObjectIdentityMemo, WeakValueMap } from '#base'
import type { ResolvedCluster } from '#mesh'
import type { ResourceTable } from '../delta/resource-table.ts'
import {
  clusterUsesOf,
  type OutboundContext,
  renderClusterPart,
  renderGatewayPart,
  renderPodsPart,
  renderTransparentPart,
} from '../outbound-pipeline.ts'
import { upstreamsOverriding } from '../resources/escape-hatches.ts'
import type { PodsTarget } from '../resources/outbound/transparent.ts'
import type { ClusterDestinations, ClusterSettings, ClusterUse, UpstreamSet } from '../resources/sidecar-parts.ts'
import { destinationsToDrain } from '../revocation/upstream-drain.ts'
import {
  type EncodedPart,
  encodePart,
  joinedHandovers,
  keyOf,
  type SharedHandover,
  type SharingDependencies,
  tableOf,
} from './encoded-part.ts'

/** The resources of one list of clusters. */
export interface ClusterTables extends Readonly<Record<'secrets' | 'clusters' | 'endpoints', ResourceTable>> {
  readonly handovers: readonly SharedHandover[]
  readonly forListeners: ClusterFacts
  /** The same object for successive tables that differ only in `clusters` and `endpoints`. */
  readonly structure: object
}

/** The facts about clusters that the outbound listeners depend on. */
export interface ClusterFacts {
  readonly destinations: readonly ClusterDestinations[]
  readonly usedExtensions: readonly string[]
  /** Equal if the other fields are. */
  readonly key: string
}

/** Returns the resources of one version of a cluster. */
type ClusterRenderer = (cluster: ResolvedCluster) => EncodedPart

interface SetClusters {
  readonly renderers: ReadonlyMap<string, ClusterRenderer>
  readonly transparent: readonly EncodedPart[]
  readonly tables: ObjectIdentityMemo<ClusterTables>
  last?: ClusterTables
}

/** These objects separate the lists in a memo key. */
const [ROUTED, NOT_ROUTED] = [{}, {}]

/** Renders and memoizes clusters. Results live as long as their inputs. */
export class SharedClusters {
  readonly #settings: ClusterSettings
  readonly #context: OutboundContext
  readonly #dependencies: SharingDependencies
  readonly #sets = new ObjectIdentityMemo<SetClusters>()
  readonly #renderers = new ObjectIdentityMemo<ClusterRenderer>()
  readonly #pods = new WeakValueMap<EncodedPart>()

  constructor(settings: ClusterSettings, context: OutboundContext, dependencies: SharingDependencies) {
    this.#settings = settings
    this.#context = context
    this.#dependencies = dependencies
  }

  /** @param set - an interned set */
  tablesOf(set: UpstreamSet, clusters: readonly ResolvedCluster[]): ClusterTables {
    const known = this.#sets.get([set], () => this.#prepare(set))
    return known.tables.get([clusters], () => {
      known.last = this.#assemble(known, clusters)
      return known.last
    })
  }

  #prepare(set: UpstreamSet): SetClusters {
    const renderers = new Map<string, ClusterRenderer>()
    for (const [name, use] of clusterUsesOf(set)) {
      const overriding = upstreamsOverriding(set.Upstreams, name)
      const key = [...overriding, use.isRouted ? ROUTED : NOT_ROUTED, use.owner, ...use.upstreams]
      renderers.set(
        name,
        this.#renderers.get(key, () => this.#newRenderer(use, overriding)),
      )
    }
    const transparent = renderTransparentPart({ ...this.#settings, ...set }, this.#context)
    return {
      renderers,
      transparent: [
        encodePart(transparent, this.#dependencies.encoder),
        ...set.Transparent.Pods.map((each) => this.#podsPart(each)),
      ],
      tables: new ObjectIdentityMemo(),
    }
  }

  #podsPart({ Service, PortName, SidecarPort }: PodsTarget): EncodedPart {
    const pods = { Service, PortName, SidecarPort }
    return this.#pods.get(JSON.stringify(pods), () =>
      encodePart(renderPodsPart({ ...this.#settings, pods }, this.#context), this.#dependencies.encoder),
    )
  }

  #newRenderer(use: ClusterUse, overriding: UpstreamSet['Upstreams']): ClusterRenderer {
    const parts = new ObjectIdentityMemo<EncodedPart>()
    return (cluster) =>
      parts.get([cluster], () => {
        const { encoder, metrics } = this.#dependencies
        countRecomputation(metrics, 'cluster')
        return encodePart(renderClusterPart({ ...this.#settings, cluster, use, overriding }, this.#context), encoder)
      })
  }

  #assemble({ renderers, transparent, last }: SetClusters, Clusters: readonly ResolvedCluster[]): ClusterTables {
    const { encoder, metrics } = this.#dependencies
    countRecomputation(metrics, 'cluster_table')
    const parts = [
      encodePart(renderGatewayPart({ ...this.#settings, Clusters }, this.#context), encoder),
      ...Clusters.map((cluster) => renderers.get(cluster.Name)?.(cluster)).filter((part) => part !== undefined),
      ...transparent,
    ]
    const handovers = joinedHandovers(parts)
    const facts = {
      destinations: destinationsToDrain(this.#settings.IssuerPolicy, Clusters),
      usedExtensions: handovers.flatMap(({ usedExtensions }) => usedExtensions),
    }
    const secrets = tableOf(parts, 'secrets', last?.secrets)
    const clusters = tableOf(parts, 'clusters', last?.clusters)
    const endpoints = tableOf(parts, 'endpoints', last?.endpoints)
    const isSame =
      secrets === last?.secrets &&
      isDeepStrictEqual([handovers, facts.destinations], [last.handovers, last.forListeners.destinations])
    if (isSame) return { ...last, clusters, endpoints }
    return { secrets, clusters, endpoints, handovers, forListeners: { ...facts, key: keyOf(facts) }, structure: {} }
  }
}
