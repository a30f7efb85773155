/**
 * Watches the pods of the mesh that a port which accepts plaintext treats specially, by their IPs: it refuses those that
 * an intention or a block denies, and in audit mode asks the others to reconnect.
 */
import { foldCase, intentionNamespace } from '#base'
import type { Intention, NodeService } from '#codec'
import { configEntrySourceForReads, matchSidecarIntentions, type ServiceAddresses } from '#endpoints'
import {
  applicationPortsOf,
  blocksOfSidecar,
  enforcedIntentions,
  evaluateIntentions,
  hasFixedIdentity,
  intentionFieldsOf,
  type PlaintextAccess,
  type PodService,
  withAuditMode,
  withBlockDenies,
} from '#mesh'
import type { ReadTx } from '#state'
import { ADDRESS_LIMITS } from './address-limits.ts'
import { ADDRESS_TOPICS } from './address-table.ts'
import { AddressSubscription } from './address-watch.ts'
import { listenerBudgetOf } from './listener-budget.ts'
import type { WatchFactory } from './watch-factory.ts'
import { reuseIfEqual, type StateWatch, type WatchHandle } from './watches.ts'

/** A pod that accepts plaintext. */
export interface OpenPod extends Pick<PlaintextAccess, 'Audit' | 'Ports'> {
  readonly identity: NodeService
  readonly additional: readonly NodeService[]
}

type Sources = Pick<PlaintextAccess, 'MeshAddresses' | 'Identities' | 'Denied'>

/** The intentions of each service that serves a port. Port 0 stands for the ports that the pod does not declare. */
interface PortIntentions {
  readonly Port: number
  readonly services: readonly (readonly Intention[])[]
}

/** A late list admits a new pod, or refuses the next pod with an IP, so it is paced as if it were at most this long. */
const MAX_PACED_DENIALS = 200

const isDeny = ({ Action }: Intention) => Action === 'deny'

/** Returns the open ports that deny some caller. As in audit mode, a default policy is no deny. */
function readDenyingPorts(tx: ReadTx, { identity, additional, Audit, Ports }: OpenPod): readonly PortIntentions[] {
  const entries = withAuditMode(configEntrySourceForReads(tx))
  const all = [identity, ...additional].map((proxy) => ({
    proxy,
    intentions: matchSidecarIntentions(entries, proxy, true),
    extensions: [],
  }))
  const blocks = blocksOfSidecar(tx.intentionBlocks.all(), [identity, ...additional])
  // Without a fixed identity, a headless Service inherits restrictions only for mTLS calls.
  const podFor = (own: PodService) => ({
    primary: identity,
    services: hasFixedIdentity(identity) ? all : [own],
    defaultAllow: true,
  })
  return [...new Set(Audit ? [0, ...all.flatMap(applicationPortsOf)] : Ports)].flatMap((Port) => {
    const serving = all.filter((each) => applicationPortsOf(each).includes(Port))
    const services = (serving.length > 0 ? serving : all.slice(0, 1)).map((own) =>
      withBlockDenies(blocks, enforcedIntentions(podFor(own), own, Port)),
    )
    return services.every((each) => each.some(isDeny)) ? { Port, services } : []
  })
}

class PlaintextSourcesWatch implements WatchHandle {
  readonly #pod: OpenPod
  readonly #factory: WatchFactory
  readonly #ports: StateWatch<readonly PortIntentions[]>
  readonly #subscription: AddressSubscription
  #last: { readonly ports: readonly PortIntentions[]; readonly sources: Sources } | undefined

  constructor(factory: WatchFactory, pod: OpenPod) {
    this.#pod = pod
    this.#factory = factory
    this.#ports = factory.urgent().stateWatch()
    const budget = listenerBudgetOf(factory.dependencies)
    const hasDenies = () => Boolean(this.#last?.ports.length)
    const pace = {
      maxPauseMs: budget.maxPauseMs,
      // A deny does not wait for other sidecars' listeners.
      get isSpent() {
        return budget.isSpent && !hasDenies()
      },
    }
    this.#subscription = new AddressSubscription(factory, pace, () => this.#update())
  }

  get(): Sources {
    const ports = this.#ports.get([], (tx) => readDenyingPorts(tx, this.#pod))
    return this.#last?.ports === ports ? this.#last.sources : this.#select(ports)
  }

  end(): void {
    this.#ports.end()
    this.#subscription.end()
  }

  get #namespace(): string {
    return intentionNamespace(this.#pod.identity.Proxy.DestinationServiceName)
  }

  #update(): number {
    const before = this.#last
    const now = before && this.#select(before.ports)
    if (!now || now === before.sources) return 0
    this.#factory.notify()
    const size = Math.max(now.MeshAddresses.length, ...now.Denied.map(({ Addresses }) => Addresses.length))
    return before.ports.length > 0 ? Math.min(size, MAX_PACED_DENIALS) : size
  }

  #select(ports: readonly PortIntentions[]): Sources {
    const denies = ports.flatMap(({ services }) => services.flat().filter(isDeny))
    const callers = this.#watchCallers(new Set(denies.map(({ SourceName }) => foldCase(SourceName))))
    const query = { datacenter: this.#factory.here.datacenter, defaultAllow: true, allowsRequests: true }
    const Denied = ports.flatMap(({ Port, services }) => {
      const isDenied = ({ service: source }: ServiceAddresses) =>
        services.every((each) => !evaluateIntentions(each, { ...query, source }).allowed)
      const Addresses = addressesOf(callers.filter(isDenied))
      if (Addresses.length === MAX_ADDRESSES) this.#subscription.table.onLimit(this.#namespace)
      return Addresses.length > 0 ? { Port, Addresses } : []
    })
    const audited = this.#pod.Audit
      ? callers.filter(({ service, sources }) => sources.length > 0 && this.#factory.allows.serviceRead(service))
      : []
    const Identities = audited.map(({ service }) => foldCase(service)).sort()
    const sources = reuseIfEqual(this.#last?.sources, { MeshAddresses: addressesOf(audited), Identities, Denied })
    this.#last = { ports, sources }
    return sources
  }

  /** Returns the services whose pods matter. In a large mesh, "everyone" means only the pod's own namespace. */
  #watchCallers(denied: Set<string>): readonly ServiceAddresses[] {
    const { table } = this.#subscription
    if (denied.has('*') && !table.size.listsAllSources) table.onLimit(this.#namespace)
    const concernsAll = denied.delete('*') || this.#pod.Audit
    const isWholeMesh = concernsAll && table.size.listsAllSources
    const own = concernsAll ? [this.#pod.identity.Proxy.DestinationServiceName] : []
    const namespaces = [...new Set([...denied, ...own].map(intentionNamespace))]
    this.#subscription.watch(
      isWholeMesh ? [ADDRESS_TOPICS.anyService] : [ADDRESS_TOPICS.size, ...namespaces.map(ADDRESS_TOPICS.namespace)],
    )
    const services = isWholeMesh ? [...table.services.values()] : namespaces.flatMap((each) => table.ofNamespace(each))
    // Those that an intention names come first, so that the limit does not drop them.
    const isUnnamed = ({ service }: ServiceAddresses) => Number(!denied.has(foldCase(service)))
    return services.sort((a, b) => isUnnamed(a) - isUnnamed(b) || (a.service < b.service ? -1 : 1))
  }
}

/** A pod can have an address of each IP family. */
const MAX_ADDRESSES = 2 * ADDRESS_LIMITS.sourcePods

const addressesOf = (services: readonly ServiceAddresses[]): readonly string[] =>
  [...new Set(services.flatMap(({ sources }) => sources))].slice(0, MAX_ADDRESSES).sort()

/** Returns the watch that all pods with the same services and ports share. */
export function acquirePlaintextSources(
  factory: WatchFactory,
  pod: OpenPod,
): WatchHandle & { readonly part: { get(): Sources } } {
  const services = [pod.identity, ...pod.additional].map(intentionFieldsOf)
  const key = `plaintext sources ${JSON.stringify([services, pod.Audit, pod.Ports])}`
  return factory.viewWatch(key, (shared) => new PlaintextSourcesWatch(shared, pod))
}
