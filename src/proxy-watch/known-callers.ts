/**
 * Watches which datacenters, namespaces and services may call a proxy, so that Envoy can separate the callers that only
 * a wildcard allows (xds/revocation/lanes/). Each change renders every proxy again, so a large mesh lists no services.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, intentionNamespace, namespaceWildcard, ObjectIdentityMemo, type Timer } from '#base'
import { activeFederationMembers } from '#ca'
import type { FederationState } from '#codec'
import { remoteServiceNames } from '#endpoints'
import { type KnownCallers, parseUpstreamId } from '#mesh'
import type { ReadTx } from '#state'
import type { ProxyWatchDependencies } from './dependencies.ts'
import { StateWatch, type WatchHandle } from './watches.ts'

/** A datacenter with more services than this lists only its namespaces. */
const MAX_SERVICES = 16
const MAX_NAMESPACES = 64
const MAX_DATACENTERS = 128
/** Another datacenter chooses its own names, which end up in the listeners of all proxies. */
const PLAIN_NAME = /^[\w.-]{1,256}$/
/** Batches registrations, because each read visits all proxies in the catalog. */
const DEBOUNCE_MS = 200

function sourcesOf(names: readonly string[]): readonly string[] {
  const services = [...new Set(names)].filter((name) => PLAIN_NAME.test(name)).map(foldCase)
  const namespaces = [...new Set(services.map(intentionNamespace))].sort().slice(0, MAX_NAMESPACES)
  return [...namespaces.map(namespaceWildcard), ...(services.length > MAX_SERVICES ? [] : services.sort())]
}

const remoteSources = new ObjectIdentityMemo<readonly string[]>()
const sourcesOfRemote = (state: FederationState) =>
  remoteSources.get([state], () =>
    sourcesOf([...remoteServiceNames(state).keys()].map((id) => parseUpstreamId(id, '').service)),
  )

function localSources(tx: ReadTx): readonly string[] {
  const callers = tx.services.ofMesh().filter(({ Kind }) => Kind === '' || Kind === 'connect-proxy')
  const gateways = (['ingress-gateway', 'api-gateway'] as const).flatMap((kind) => tx.services.ofKind(kind))
  return sourcesOf([
    ...callers.map(({ Service, Proxy: { DestinationServiceName } }) => DestinationServiceName || Service),
    ...gateways.map(({ service }) => service.Service),
  ])
}

function readKnownCallers(tx: ReadTx, here: string, listsNames: boolean): KnownCallers {
  const states = new Map(tx.federationStates.all().map((state) => [state.Datacenter.toLowerCase(), state]))
  // An invited datacenter can call before it has published a federation state.
  const members = activeFederationMembers(tx.federationTrust()).map(({ Datacenter }) => Datacenter.toLowerCase())
  const others = [...states.keys(), ...members].filter((name) => PLAIN_NAME.test(name)).sort()
  return [...new Set([here, ...others])].slice(0, MAX_DATACENTERS).map((Datacenter) => {
    const state = states.get(Datacenter)
    if (!listsNames) return { Datacenter, Sources: [] }
    return { Datacenter, Sources: Datacenter === here ? localSources(tx) : state ? sourcesOfRemote(state) : [] }
  })
}

/** The known callers, shared by all proxies of a server. */
export class KnownCallersWatch implements WatchHandle {
  /** Stays the same object until its content changes. */
  current: KnownCallers
  readonly #watch: StateWatch<KnownCallers>
  #timer: Timer | undefined

  /** @param listsNames - whether the proxies' tokens may read all services; otherwise they learn only datacenters */
  constructor({ state, clock }: ProxyWatchDependencies, here: string, listsNames: boolean, onChange: () => void) {
    const read = () => this.#watch.get([], (tx) => readKnownCallers(tx, here.toLowerCase(), listsNames))
    this.#watch = new StateWatch(state, () => {
      this.#timer = clock.after(DEBOUNCE_MS, () => {
        if (isDeepStrictEqual(read(), this.current)) return
        this.current = read()
        onChange()
      })
    })
    this.current = read()
  }

  end(): void {
    this.#timer?.cancel()
    this.#watch.end()
  }
}
