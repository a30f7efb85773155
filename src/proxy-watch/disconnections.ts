/**
 * Remembers when and why proxies lost their connection to this server, until they are current again or deregistered.
 */
import { BoundedMap, type Clock } from '#base'
import type { ProxyDisconnection } from '#codec'
import { proxyKey } from '#endpoints'
import type { State } from '#state'
import type { ConfigProgress } from './config-progress.ts'

const MAX_ENTRIES = 20_000
const MAX_REASON_CHARACTERS = 300

export class ProxyDisconnections {
  readonly #sources: { readonly clock: Clock; readonly state: State }
  readonly #entries = new BoundedMap<string, ProxyDisconnection>({ maxEntries: MAX_ENTRIES })

  constructor(sources: { readonly clock: Clock; readonly state: State }) {
    this.#sources = sources
  }

  list(): readonly ProxyDisconnection[] {
    return [...this.#entries.values()]
  }

  /** Returns since when a disconnected proxy has been without updates. A proxy that reconnects in vain keeps this time. */
  sinceMs(node: string, id: string): number | undefined {
    return this.#entries.get(proxyKey(node, id))?.SinceMs
  }

  /** Ignores a proxy that is not registered, because any client can claim any ID. */
  record(node: string, id: string, reason: string, progress: ConfigProgress): void {
    const { clock, state } = this.#sources
    if (!state.read((tx) => tx.services.get(node, id)).value) return
    const [Key, AtMs] = [proxyKey(node, id), clock.wallMs()]
    this.#entries.set(Key, {
      Key,
      AtMs,
      SinceMs: progress.behindSinceMs ?? AtMs,
      Index: state.index,
      Reason: reason.slice(0, MAX_REASON_CHARACTERS),
      WasConfigured: progress.wasSent || this.#entries.get(Key)?.WasConfigured === true,
    })
  }

  /** Forgets the entries that `isOver` selects. */
  forget(isOver: (entry: ProxyDisconnection) => boolean): void {
    for (const entry of this.list()) if (isOver(entry)) this.#entries.delete(entry.Key)
  }
}
