/**
 * The region and zone of each Kubernetes node, from its topology labels.
 */
import { isDeepStrictEqual } from 'node:util'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeObject } from '../api/kube-api.ts'
import { NODES } from '../api/resources.ts'

const REGION_LABEL = 'topology.kubernetes.io/region'
const ZONE_LABEL = 'topology.kubernetes.io/zone'
/** A small page size, because Node objects are large: each lists all of its container images. */
const NODES_PER_PAGE = 100

/** The `Locality` of a service registration. */
export interface NodeLocality {
  readonly Region: string
  readonly Zone: string
}

function localityOf(node: KubeObject | undefined): NodeLocality | undefined {
  const { [REGION_LABEL]: Region = '', [ZONE_LABEL]: Zone = '' } = node?.metadata.labels ?? {}
  return Region === '' && Zone === '' ? undefined : { Region, Zone }
}

function trim({ metadata: { name, uid = '', resourceVersion = '', labels = {} } }: KubeObject): KubeObject {
  const kept = Object.entries(labels).filter(([key]) => key === REGION_LABEL || key === ZONE_LABEL)
  return { metadata: { name, uid, resourceVersion, labels: Object.fromEntries(kept) } }
}

export class NodeLocalityCache {
  readonly #nodes: Informer<KubeObject>
  readonly #listeners: ((node: string) => void)[] = []

  constructor(dependencies: InformerDependencies) {
    // Notify listeners only when a topology label changes, because Node status updates are very frequent.
    const onObject = (now: KubeObject | undefined, before: KubeObject | undefined) => {
      if (now === undefined || isDeepStrictEqual(localityOf(now), localityOf(before))) return
      for (const listener of this.#listeners) listener(now.metadata.name)
    }
    const options = { resource: NODES, pageSize: NODES_PER_PAGE, trim, onObject, onChange: () => {} }
    this.#nodes = new Informer(options, dependencies)
  }

  get ready(): Promise<void> {
    return this.#nodes.ready
  }

  /** Returns a node's region and zone; undefined if the node is unknown or has no topology labels. */
  of(node: string): NodeLocality | undefined {
    return localityOf(this.#nodes.get(node))
  }

  /** Calls the listener with the name of each node whose locality appears or changes. */
  onChange(listener: (node: string) => void): void {
    this.#listeners.push(listener)
  }
}
