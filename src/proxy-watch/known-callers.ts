/**
 * Watches which datacenters, namespaces and services may call a proxy, so that Envoy can separate the callers that only
 * a wildcard allows (xds/revocation/lanes/). Each change rebuilds every proxy config, so a large mesh lists no services.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  DEFAULT_NAMESPACE,
  foldCase,
  intentionNamespace,
  isNamespaceWildcard,
  isWildcardName,
  namespaceWildcard,
  ObjectIdentityMemo,
  splitQualifiedName,
  type Timer,
} from '#base'
import { activeFederationMembers } from '#ca'
import type { NodeService } from '#codec'
import { MeshInstanceNames, type RemoteService, readRemoteServices } from '#endpoints'
import { type InboundIntentionPolicy, inboundPoliciesOf, type KnownCallers, type ProxyConfig, podFactsIn } from '#mesh'
import type { ReadTx } from '#state'
import type { ProxyWatchDependencies } from './dependencies.ts'
import { reuseIfEqual, StateWatch, type WatchHandle } from './watches.ts'

/** A datacenter with more services than this lists only its namespaces. */
const MAX_SERVICES = 16
/** More than get a lane, because only a complete list shows that a namespace is gone. */
const MAX_NAMESPACES = 256
const MAX_NAMESAKES = 256
const MAX_DATACENTERS = 128
/** Another datacenter chooses its own names, which end up in the listeners of all proxies. */
const PLAIN_NAME = /^[\w.-]{1,256}$/
/** Batches registrations, because each change rebuilds every proxy config. */
const DEBOUNCE_MS = 200

type Callers = Omit<KnownCallers[number], 'Datacenter'>
type Names = Pick<ReadonlySet<string>, 'size' | 'keys' | 'has'>
const NO_CALLERS: Callers = { Sources: [] }

/** Returns the qualified names that share a registered flat name, which a name migration must tell apart. */
export function namesakesOf(services: Names): readonly string[] {
  const byFlatName = Map.groupBy(services.keys(), (each) => splitQualifiedName(each).name)
  return [...byFlatName]
    .flatMap(([flat, names]) => (names.length > 2 && services.has(flat) ? names.filter((each) => each !== flat) : []))
    .sort()
    .slice(0, MAX_NAMESAKES)
}

function callersOf(namespaces: Iterable<string>, services: Names): Callers {
  const Sources = [
    ...[...namespaces].sort().slice(0, MAX_NAMESPACES).map(namespaceWildcard),
    ...(services.size > MAX_SERVICES ? [] : [...services.keys()].sort()),
  ]
  const Namesakes = namesakesOf(services)
  return Namesakes.length > 0 ? { Sources, Namesakes } : { Sources }
}

const remoteCallers = new ObjectIdentityMemo<Callers>()
const callersOfRemote = (byName: ReadonlyMap<string, RemoteService>) =>
  remoteCallers.get([byName], () => {
    // An export without names has no pods in the mesh.
    const services = [...byName]
      .flatMap(([name, { names, exported }]) => (exported && names.size === 0 ? [] : name))
      .filter((name) => PLAIN_NAME.test(name))
    return callersOf(new Set(services.map(intentionNamespace)), new Set(services))
  })

const CALLING_KINDS = ['', 'connect-proxy', 'ingress-gateway', 'api-gateway']

function callerOf({ Kind, Service, Proxy: { DestinationServiceName } }: NodeService): string {
  const name = Kind === 'connect-proxy' ? DestinationServiceName : Service
  return CALLING_KINDS.includes(Kind) && PLAIN_NAME.test(name) ? foldCase(name) : ''
}

const namespaceOf = (instance: NodeService): string => callerOf(instance) && intentionNamespace(callerOf(instance))

function readRemoteCallers(tx: ReadTx, here: string, listsNames: boolean): KnownCallers {
  const states = new Map(tx.federationStates.all().map((state) => [state.Datacenter.toLowerCase(), state]))
  // An invited datacenter can call before it has published a federation state.
  const members = activeFederationMembers(tx.federationTrust()).map(({ Datacenter }) => Datacenter.toLowerCase())
  const others = [...states.keys(), ...members].filter((name) => name !== here && PLAIN_NAME.test(name)).sort()
  return [...new Set(others)].slice(0, MAX_DATACENTERS - 1).map((Datacenter) => {
    const state = states.get(Datacenter)
    return { Datacenter, ...(listsNames && state ? callersOfRemote(readRemoteServices(tx, state).byName) : NO_CALLERS) }
  })
}

const readEarlierIdentities = (tx: ReadTx): readonly string[] =>
  tx.services.renamed().flatMap(({ Proxy: { Config } }) => podFactsIn(Config).earlierIdentities.map(foldCase))

function withRenamed(callers: Callers, earlier: readonly string[]): Callers {
  const listsServices = !callers.Sources.every(isWildcardName)
  const sources = [...(listsServices ? earlier : []), ...earlier.map(intentionNamespace).map(namespaceWildcard)]
  const Renamed = [...new Set(sources)].filter((each) => !callers.Sources.includes(each)).sort()
  return Renamed.length > 0 ? { ...callers, Renamed } : callers
}

/**
 * Whether a datacenter (`*`), namespace or service is registered. Undefined if the lists cannot tell, because they are
 * omitted or truncated, or because the caller may have another name now.
 */
export function isCallerRegistered(known: KnownCallers, datacenter: string, source: string): boolean | undefined {
  const callers = known.find(({ Datacenter }) => Datacenter === datacenter)
  if (!callers) return known.length > 0 && known.length < MAX_DATACENTERS ? false : undefined
  const { Sources, Renamed = [] } = callers
  if (source === '*' || Sources.includes(source) || Renamed.includes(source)) return true
  if (isNamespaceWildcard(source)) {
    const listed = Sources.filter(isNamespaceWildcard).length
    // A name migration empties the default namespace, whose pods keep their connections.
    return listed > 0 && listed < MAX_NAMESPACES && intentionNamespace(source) !== DEFAULT_NAMESPACE ? false : undefined
  }
  const services = Sources.filter((each) => !isWildcardName(each))
  const mayBeMigrated = services.some(
    (each) => splitQualifiedName(each).name === source || splitQualifiedName(source).name === each,
  )
  // Only the local datacenter, which comes first, lists the earlier names of its pods.
  return callers === known[0] && services.length > 0 && !mayBeMigrated ? false : undefined
}

const withoutNamesakes = (known: KnownCallers) =>
  known.map(({ Datacenter, Sources, Renamed }) => [Datacenter, Sources, Renamed])

/** Whether a proxy's lanes follow a name migration. That of another cluster shows only in the intentions. */
export function followsNameMigration(config: ProxyConfig): boolean {
  const hasAliases = ({ Rules }: InboundIntentionPolicy) => Rules.some(({ IsAlias }) => IsAlias)
  if (podFactsIn(config.Config).isMigrating) return true
  if (config.Kind === 'terminating-gateway') return config.Services.some(hasAliases)
  return (
    config.Kind === 'connect-proxy' &&
    config.Services.flatMap(inboundPoliciesOf).some(({ listener }) => hasAliases(listener))
  )
}

/** The known callers, shared by all proxies of a server. */
export class KnownCallersWatch implements WatchHandle {
  /** Stays the same object until its content changes. */
  current: KnownCallers
  readonly #watches: readonly WatchHandle[]
  readonly #namesakeListeners = new Set<() => void>()
  #timer: Timer | undefined

  /** @param listsNames - whether the proxies' tokens may read all services; otherwise they learn only datacenters */
  constructor({ state, clock }: ProxyWatchDependencies, here: string, listsNames: boolean, onChange: () => void) {
    const Datacenter = here.toLowerCase()
    const update = () => {
      const before = this.current
      this.#timer = undefined
      this.current = reuseIfEqual(before, read())
      if (this.current === before) return
      if (!isDeepStrictEqual(withoutNamesakes(before), withoutNamesakes(this.current))) onChange()
      else for (const listener of this.#namesakeListeners) listener()
    }
    const schedule = () => {
      this.#timer ??= clock.after(DEBOUNCE_MS, update)
    }
    const remote = new StateWatch<KnownCallers>(state, schedule)
    const local = listsNames ? [namespaceOf, callerOf].map((each) => new MeshInstanceNames(state, each, schedule)) : []
    const [namespaces, services] = local
    const earlier = new StateWatch<readonly string[]>(state, schedule)
    const readLocal = () =>
      namespaces && services
        ? withRenamed(callersOf(namespaces.counts.keys(), services.counts), earlier.get([], readEarlierIdentities))
        : NO_CALLERS
    const read = (): KnownCallers => [
      { Datacenter, ...readLocal() },
      ...remote.get([], (tx) => readRemoteCallers(tx, Datacenter, listsNames)),
    ]
    this.#watches = [remote, earlier, ...local]
    this.current = read()
  }

  /** Reports the changes that affect only `Namesakes`, for which `onChange` is not called. */
  watchNamesakes(listener: () => void): WatchHandle {
    this.#namesakeListeners.add(listener)
    return { end: () => this.#namesakeListeners.delete(listener) }
  }

  end(): void {
    this.#timer?.cancel()
    for (const watch of this.#watches) watch.end()
  }
}
