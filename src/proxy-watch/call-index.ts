/**
 * Indexes which services each caller may call, so that a change wakes only the callers whose upstreams it changes.
 *
 * The index has an entry for each source that intentions name: `*`, a namespace wildcard or a service. An entry holds
 * only the destinations for which its source differs from the next wider one. Allow-all is therefore a single entry,
 * and a caller depends on three.
 */
import { hash } from 'node:crypto'
import { countRecomputation, errorMessageOf, foldCase, matchingIntentionPatterns, SECOND_MS } from '#base'
import {
  configEntrySourceForReads,
  isClientOnlyService,
  readDestinationLinks,
  readUpstreamAccess,
  type UpstreamAccess,
} from '#endpoints'
import { destinationNamespaceOf, parseUpstreamId, plaintextBackendServices } from '#mesh'
import type { ReadTx } from '#state'
import type { ProxyWatchDependencies, ProxyWatchServer } from './dependencies.ts'
import { SharedWatches, type WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { Alarm, reuseIfEqual, StateWatch, type WatchHandle } from './watches.ts'

/** A service that has a virtual IP. */
export interface CallableService {
  /** Case-folded. */
  readonly name: string
  /** Set if the service has Gateway API routes. The lists say how these can differ between callers. */
  readonly routes?: { readonly consumerNamespaces: readonly string[]; readonly plaintextBackends: readonly string[] }
  /** Set for an external destination. */
  readonly destination?: {
    /** The only namespace whose pods use it; empty for all. */
    readonly namespace: string
    /** Whether a direct connection does the same, and no terminating gateway has linked it for long enough to serve it. */
    readonly awaitsGateway: boolean
    readonly originatesTls: boolean
  }
  /** Set for an external destination whose gateway refuses the callers. */
  readonly isRefused?: true
}

/** The services that some callers may call, and the external destinations that they must not bypass. Immutable. */
export interface CallableServices extends WatchHandle {
  /** A hash of `services`. */
  readonly id: string
  readonly services: readonly CallableService[]
  /** The services that differ between callers. */
  readonly callerSpecific: readonly CallableService[]
}

interface Access {
  readonly service: CallableService
  /** The access of each source, if that differs from the next wider source's. */
  readonly decisions: ReadonlyMap<string, UpstreamAccess>
}

interface Destination {
  readonly watch: StateWatch<Access | undefined>
  access: Access | undefined
  isClientOnly: boolean
  /** Set while a terminating gateway links the service's Destination: the time from which the gateway serves it. */
  servedAtMs?: number | undefined
  readonly alarm: Alarm
}

interface SourceEntry {
  readonly decisions: Map<CallableService, UpstreamAccess>
  readonly listeners: Set<() => void>
  /** A hash of `decisions`, computed on demand. */
  id: string | undefined
}

/** A gateway needs a token, a certificate and warm clusters for a new service, and may be on another server. */
export const NEW_LINK_WAIT_MS = 10 * SECOND_MS

const byName = (a: CallableService, b: CallableService) => (a.name < b.name ? -1 : 1)
const idOf = (value: unknown): string => hash('sha256', JSON.stringify(value), 'base64')
const serviceOf = (upstreamId: string): string => foldCase(parseUpstreamId(upstreamId, '').service)

/** Returns a reference to the server's index. */
export const useCallIndex = (factory: WatchFactory): WatchRef<CallIndex> =>
  factory.serverWatch('call index', () => new CallIndex(factory.here, factory.dependencies))

/** The index of one server. */
export class CallIndex implements WatchHandle {
  readonly #here: ProxyWatchServer
  readonly #dependencies: ProxyWatchDependencies
  readonly #destinations = new Map<string, Destination>()
  readonly #sources = new Map<string, SourceEntry>()
  readonly #lists = new SharedWatches<CallableServices>()
  readonly #outdated = new Set<string>()
  readonly #unsubscribe: () => void
  #isStarted = false

  constructor(here: ProxyWatchServer, dependencies: ProxyWatchDependencies) {
    this.#here = here
    this.#dependencies = dependencies
    const { state } = dependencies
    const addAll = () => {
      for (const { Service } of state.read((tx) => tx.virtualAddresses.all()).value) this.#outdate(serviceOf(Service))
    }
    this.#unsubscribe = state.onChanges('virtualAddresses', (changes) => {
      if (!changes) return addAll()
      for (const { after } of changes) if (after) this.#outdate(serviceOf(after.Service))
    })
    addAll()
    this.#refresh()
    this.#isStarted = true
  }

  /** Calls `onChange` when the services that `caller` may call have changed. */
  subscribe(caller: string, onChange: () => void): WatchHandle {
    const sources = matchingIntentionPatterns(caller)
    for (const source of sources) this.#entryOf(source).listeners.add(onChange)
    return {
      end: () => {
        for (const source of sources) {
          this.#sources.get(source)?.listeners.delete(onChange)
          this.#dropIfUnused(source)
        }
      },
    }
  }

  /** Returns the services that `caller` may call now. Callers with the same entries share the list. */
  callableBy(caller: string): WatchRef<CallableServices> {
    this.#refresh()
    const entries = matchingIntentionPatterns(caller).flatMap((source) => this.#sources.get(source) ?? [])
    const ids = entries.map((entry) => {
      entry.id ??= idOf([...entry.decisions].sort(([a], [b]) => byName(a, b)))
      return entry.id
    })
    return this.#lists.use(ids.join(), ignore, () => listCallable(entries))
  }

  /** Whether a service is an upstream of the callers that intentions allow. */
  offers(service: string): boolean {
    this.#refresh()
    return this.#destinations.get(foldCase(service))?.isClientOnly === false
  }

  end(): void {
    this.#unsubscribe()
    this.#outdated.clear()
    for (const { watch, alarm } of this.#destinations.values()) {
      watch.end()
      alarm.end()
    }
  }

  #outdate(name: string): void {
    if (this.#outdated.size === 0) queueMicrotask(() => this.#refresh())
    this.#outdated.add(name)
  }

  #refresh(): void {
    if (this.#outdated.size === 0) return
    const changed = new Set([...this.#outdated].flatMap((name) => this.#update(name)))
    this.#outdated.clear()
    for (const source of changed) {
      const entry = this.#entryOf(source)
      entry.id = undefined
      for (const onChange of entry.listeners) onChange()
      this.#dropIfUnused(source)
    }
  }

  /** Reads one destination again, and returns the sources whose entries have changed. */
  #update(name: string): readonly string[] {
    const destination = this.#destinations.get(name) ?? this.#add(name)
    const before = destination.access
    const after = destination.watch.get([], (tx) => this.#read(tx, name, destination))
    destination.access = after
    if (!after) {
      destination.watch.end()
      destination.alarm.end()
      this.#destinations.delete(name)
    }
    const sources = new Set([...(before?.decisions.keys() ?? []), ...(after?.decisions.keys() ?? [])])
    const changed = [...sources].filter(
      (source) => before?.service !== after?.service || before?.decisions.get(source) !== after?.decisions.get(source),
    )
    for (const source of changed) {
      const { decisions } = this.#entryOf(source)
      const access = after?.decisions.get(source)
      if (before) decisions.delete(before.service)
      if (after && access) decisions.set(after.service, access)
    }
    return changed
  }

  #add(name: string): Destination {
    const watch = new StateWatch<Access | undefined>(this.#dependencies.state, () => this.#outdate(name))
    const alarm = new Alarm(this.#dependencies.clock, () => {
      watch.end()
      this.#outdate(name)
    })
    const destination = { watch, alarm, access: undefined, isClientOnly: false }
    this.#destinations.set(name, destination)
    return destination
  }

  /** Returns undefined if the service has no virtual IP. */
  #read(tx: ReadTx, name: string, destination: Destination): Access | undefined {
    const { datacenter, defaultAllow } = this.#here
    const { metrics, log } = this.#dependencies
    countRecomputation(metrics, 'callers')
    const decisions = new Map<string, UpstreamAccess>()
    if (!tx.virtualAddresses.ofService(name).some(({ Service }) => serviceOf(Service) === name)) return undefined
    try {
      const service = reuseIfEqual(destination.access?.service, {
        ...readCallableService(tx, name),
        ...this.#readExternal(tx, name, destination),
      })
      destination.isClientOnly = isClientOnlyService(tx, name) ?? destination.isClientOnly
      if (destination.isClientOnly) return { service, decisions }
      const rule = readUpstreamAccess(tx, name, { datacenter, defaultAllow, allowsRequests: true })
      for (const source of new Set(['*', ...rule.sources])) {
        const patterns = matchingIntentionPatterns(source)
        const access = rule.accessOf(patterns)
        if (access !== (source === '*' ? 'none' : rule.accessOf(patterns.slice(1)))) decisions.set(source, access)
      }
      return { service, decisions }
    } catch (error) {
      // The records of other datacenters are not trusted, and one service's must not affect the others.
      log.warn('failed to read who may call a service', { service: name, error: errorMessageOf(error) })
      return destination.access ?? { service: { name }, decisions: new Map() }
    }
  }

  #readExternal(tx: ReadTx, name: string, destination: Destination): Pick<CallableService, 'destination'> {
    const entry = configEntrySourceForReads(tx).get('service-defaults', name)
    const links = entry?.Destination ? readDestinationLinks(tx, name) : undefined
    const nowMs = this.#dependencies.clock.nowMs()
    const waitMs = this.#isStarted ? NEW_LINK_WAIT_MS : 0
    const servedAtMs = links?.isLinked ? (destination.servedAtMs ?? nowMs + waitMs) : undefined
    const isServed = servedAtMs !== undefined && servedAtMs <= nowMs
    destination.servedAtMs = servedAtMs
    destination.alarm.set(isServed ? undefined : servedAtMs)
    if (!entry?.Destination || !links) return {}
    const { originatesTls } = links
    const { Port, TargetPort } = entry.Destination
    const awaitsGateway = !isServed && !originatesTls && (TargetPort || Port) === Port
    return { destination: { namespace: destinationNamespaceOf(entry), awaitsGateway, originatesTls } }
  }

  #entryOf(source: string): SourceEntry {
    const entry = this.#sources.get(source) ?? { decisions: new Map(), listeners: new Set(), id: undefined }
    this.#sources.set(source, entry)
    return entry
  }

  #dropIfUnused(source: string): void {
    const entry = this.#sources.get(source)
    if (entry?.decisions.size === 0 && entry.listeners.size === 0) this.#sources.delete(source)
  }
}

function ignore(): void {}

/** @param entries - the most specific source first */
function listCallable(entries: readonly SourceEntry[]): CallableServices {
  const decided = new Map(entries.toReversed().flatMap(({ decisions }) => [...decisions]))
  const services = [...decided]
    .filter(([, access]) => access !== 'none')
    .map(([service, access]): CallableService => (access === 'refused' ? { ...service, isRefused: true } : service))
    .sort(byName)
  const callerSpecific = services.filter(
    ({ routes, destination }) => destination || routes?.consumerNamespaces.length || routes?.plaintextBackends.length,
  )
  return { id: idOf(services), services, callerSpecific, end: ignore }
}

function readCallableService(tx: ReadTx, name: string): CallableService {
  const routes = tx.kubernetesRoutes.ofService(name)
  if (routes.length === 0) return { name }
  const namespaces = routes.flatMap(({ Services }) => Services ?? []).flatMap((each) => each.CallerNamespace || [])
  const backends = routes.flatMap(plaintextBackendServices)
  return { name, routes: { consumerNamespaces: [...new Set(namespaces)], plaintextBackends: [...new Set(backends)] } }
}
