/**
 * Reads and watches the mesh gateways of a datacenter.
 */
import { isDeepStrictEqual } from 'node:util'
import type { CheckServiceNode } from '#codec'
import { listLocalMeshGateways } from '#endpoints'
import type { ReadTx, State } from '#state'
import { StateWatch, type WatchHandle } from './watches.ts'

/**
 * Local gateways come from the catalog. A secondary gets its own federation state back from the primary, so that state
 * lists stopped gateways for as long as the primary is slow or unreachable.
 */
export const readMeshGateways = (tx: ReadTx, datacenter: string, here: string): readonly CheckServiceNode[] =>
  datacenter === here ? listLocalMeshGateways(tx) : (tx.federationStates.get(datacenter)?.MeshGateways ?? [])

/** The gateways of one datacenter, shared by all proxies. */
export class DatacenterGatewaysWatch implements WatchHandle {
  /** Keeps its identity while the gateways are unchanged, because clusters are memoized by it. */
  gateways: readonly CheckServiceNode[]
  readonly #watch: StateWatch<readonly CheckServiceNode[]>

  constructor(state: State, datacenter: string, here: string, onChange: () => void) {
    const read = () => this.#watch.get([], (tx) => readMeshGateways(tx, datacenter, here))
    this.#watch = new StateWatch(state, () => {
      const gateways = read()
      if (isDeepStrictEqual(gateways, this.gateways)) return
      this.gateways = gateways
      onChange()
    })
    this.gateways = read()
  }

  end(): void {
    this.#watch.end()
  }
}
