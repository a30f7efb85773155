/**
 * Watches the imported services that a proxy's discovery chains lead to. Every proxy may read them, as in Consul, where
 * `service:write` on any service suffices.
 */
import type { DiscoveryTarget } from '#codec'
import { type CallableImport, callableImportOf } from '#mesh'
import type { ReadTx } from '#state'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { DistinctStateWatch, type WatchHandle, WatchMap } from './watches.ts'

export const readCallableImport = (tx: ReadTx, peer: string, service: string): CallableImport | undefined =>
  callableImportOf(tx.peerings.get(peer), tx.importedServices.get(peer, service))

const keyOf = ({ Peer, Service }: DiscoveryTarget) => JSON.stringify(['import', Peer, Service])

/** All proxies of a server share the watch on each import. */
export class PeerImportsWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #imports = new WatchMap<WatchRef<DistinctStateWatch<CallableImport | undefined>>>()

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /** Returns the import of each target. It stays the same object while it is equal. */
  get(targets: readonly DiscoveryTarget[]): ReadonlyMap<DiscoveryTarget, CallableImport | undefined> {
    this.#imports.keepOnly(targets.map(keyOf))
    const { state } = this.#factory.dependencies
    return new Map(
      targets.map((target) => {
        const make = (onChange: () => void) =>
          new DistinctStateWatch(state, (tx) => readCallableImport(tx, target.Peer, target.Service), onChange)
        const key = keyOf(target)
        return [target, this.#imports.of(key, () => this.#factory.serverWatch(key, make)).part.get()]
      }),
    )
  }

  end(): void {
    this.#imports.end()
  }
}
