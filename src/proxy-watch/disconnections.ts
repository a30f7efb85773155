/**
 * Remembers when and why proxies lost their connection to this server, until they are current again. A proxy keeps
 * serving without its registration, so a deregistered one is remembered for a while too.
 */
import { BoundedMap, type Clock, MINUTE_MS, SECOND_MS } from '#base'
import type { DeregisteredProxy, ProxyDisconnection } from '#codec'
import { enforcesIntentions, proxyKey, servedNames } from '#endpoints'
import { GATEWAY_POD_META_KEY, POD_UID_META_KEY } from '#mesh'
import type { State } from '#state'
import type { AuthorizedProxy } from './additional-proxies.ts'
import type { ConfigProgress } from './config-progress.ts'

const MAX_ENTRIES = 20_000
const MAX_REASON_CHARACTERS = 300
/** How long a deregistered proxy is remembered after its last connection. Nothing reports the end of a lost machine. */
export const DEREGISTERED_RETENTION_MS = 5 * MINUTE_MS
/** Within this time, an Envoy whose connection was only cut reconnects, and a built-in sidecar closes its listeners. */
export const EXIT_DELAY_MS = 1.5 * SECOND_MS

interface Admission {
  readonly proxy: AuthorizedProxy
  exitedMs?: number
}

export class ProxyDisconnections {
  readonly #sources: { readonly clock: Clock; readonly state: State }
  readonly #entries = new BoundedMap<string, ProxyDisconnection>({ maxEntries: MAX_ENTRIES })
  /** Has the proxies that are connected or in `#entries`, so their limits apply. */
  readonly #admitted = new Map<string, Admission>()

  constructor(sources: { readonly clock: Clock; readonly state: State }) {
    this.#sources = sources
  }

  list(): readonly ProxyDisconnection[] {
    const nowMs = this.#sources.clock.wallMs()
    return Array.from(this.#entries.values(), (entry) => {
      const goneMs = (this.#admitted.get(entry.Key)?.exitedMs ?? Number.POSITIVE_INFINITY) + EXIT_DELAY_MS
      // A connection that ended later belongs to another process, as after a hot restart.
      return entry.AtMs < goneMs && goneMs <= nowMs ? { ...entry, HasExited: true } : entry
    })
  }

  deregistered(): readonly DeregisteredProxy[] {
    return [...this.#admitted.values()].flatMap(({ proxy: { node, service, additional } }) => {
      if (this.#isRegistered(node.Node, service.ID)) return []
      const IsPod = [POD_UID_META_KEY, GATEWAY_POD_META_KEY].some((key) => service.Meta?.[key] !== undefined)
      const Services = [service, ...additional].flatMap(servedNames)
      return { Node: node.Node, ID: service.ID, Kind: service.Kind, Services, IsPod }
    })
  }

  /** Records the registration for which an authorized proxy gets its config. */
  admitted(proxy: AuthorizedProxy): void {
    if (enforcesIntentions(proxy.service)) this.#admitted.set(proxyKey(proxy.node.Node, proxy.service.ID), { proxy })
  }

  /** Returns the last registration of a proxy that has left the catalog. */
  formerRegistration(node: string, id: string): AuthorizedProxy | undefined {
    return this.#isRegistered(node, id) ? undefined : this.#admitted.get(proxyKey(node, id))?.proxy
  }

  /** Records that an authorized proxy has ended its connection itself. */
  exited(node: string, id: string, reason: string): void {
    const admission = this.#admitted.get(proxyKey(node, id))
    if (!admission) return
    admission.exitedMs = this.#sources.clock.wallMs()
    this.#recordConfigured(node, id, reason)
  }

  /** Records that a proxy with an earlier config waits to start. It still serves its connections, even if it is unready. */
  waiting(node: string, id: string): void {
    this.#recordConfigured(node, id, 'it has reconnected, and waits for its configuration')
  }

  /** Returns since when a disconnected proxy has been without updates. A proxy that reconnects in vain keeps this time. */
  sinceMs(node: string, id: string): number | undefined {
    return this.#entries.get(proxyKey(node, id))?.SinceMs
  }

  /** Ignores a proxy that is neither registered nor configured, because any client can claim any ID. */
  record(node: string, id: string, reason: string, progress: Pick<ConfigProgress, 'wasSent' | 'behindSinceMs'>): void {
    const { clock, state } = this.#sources
    if (!progress.wasSent && !this.#isRegistered(node, id)) return
    const [Key, AtMs] = [proxyKey(node, id), clock.wallMs()]
    this.#entries.set(Key, {
      Key,
      AtMs,
      SinceMs: progress.behindSinceMs ?? AtMs,
      Index: state.index,
      Reason: reason.slice(0, MAX_REASON_CHARACTERS),
      WasConfigured: progress.wasSent || this.#entries.get(Key)?.WasConfigured === true,
      HasExited: false,
    })
  }

  /** Forgets the entries that `isOver` selects, except the recent ones of deregistered proxies. */
  forget(
    isOver: (entry: ProxyDisconnection) => boolean,
    connected: readonly { readonly node: string; readonly id: string }[],
  ): void {
    const oldestMs = this.#sources.clock.wallMs() - DEREGISTERED_RETENTION_MS
    for (const entry of this.list()) {
      const proxy = this.#admitted.get(entry.Key)?.proxy
      const isRetained = proxy && entry.AtMs > oldestMs && !this.#isRegistered(proxy.node.Node, proxy.service.ID)
      if (!isRetained && isOver(entry)) this.#entries.delete(entry.Key)
    }
    const keys = new Set(connected.map(({ node, id }) => proxyKey(node, id)))
    for (const key of this.#admitted.keys()) if (!keys.has(key) && !this.#entries.has(key)) this.#admitted.delete(key)
  }

  #recordConfigured(node: string, id: string, reason: string): void {
    this.record(node, id, reason, { wasSent: true, behindSinceMs: this.sinceMs(node, id) })
  }

  #isRegistered(node: string, id: string): boolean {
    return this.#sources.state.read((tx) => tx.services.get(node, id)).value !== undefined
  }
}
