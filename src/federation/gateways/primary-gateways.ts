/**
 * The primary pushes its mesh gateway addresses to the secondaries whenever the addresses change.
 *
 * Replication cannot deliver a changed address, because the secondary still dials the old gateway address. Connections
 * from the primary to the secondaries still work, so the primary sends the new address itself. Consul servers do not
 * support this call and rely on `primary_gateways`.
 *
 * Only the primary's servers may push, as proven by their certificate. Pushed addresses never displace working gateways
 * (gateway-order.ts).
 */
import { errorMessageOf, type Logger, type RetryDependencies, RetryLoop, type RetryPolicy } from '#base'
import { CheckServiceNode, Empty, encode, list, string, struct } from '#codec'
import { type CallOperation, listLocalMeshGateways } from '#endpoints'
import { netError } from '#net'
import type { State } from '#state'
import type { WanRouter } from '../wan/router.ts'
import type { GatewayLocator } from './gateway-locator.ts'

/** The push request: the primary's mesh gateways from its catalog. */
export const PushPrimaryGatewaysRequest = struct('PrimaryGatewaysRequest', {
  Datacenter: string,
  PrimaryDatacenter: string,
  MeshGateways: list(CheckServiceNode),
})
export type PushPrimaryGatewaysRequest = ReturnType<typeof PushPrimaryGatewaysRequest.of>

const METHOD = 'Hanse.PrimaryGateways'
const PUSH_TIMEOUT_MS = 10_000
/**
 * The retry backoff for a push. Secondaries also learn the gateways through replication, so the push matters only when
 * replication is failing.
 */
const RETRY: RetryPolicy = { name: 'gateway_push', minMs: 250, maxMs: 10_000 }
/** The usual failure while a secondary is unreachable, which needs no warning of its own. */
const INCOMPLETE = 'not all servers have received the push'

/**
 * The RPC operation with which a secondary receives the gateways. `onPushed` runs after the locator has been updated.
 */
export function createGatewayPushOperation(
  locator: GatewayLocator,
  onPushed: () => void,
): CallOperation<PushPrimaryGatewaysRequest, Empty> {
  return {
    name: METHOD,
    access: 'call',
    args: PushPrimaryGatewaysRequest,
    reply: Empty,
    scope: 'here',
    callers: (_, { primaryDatacenter }) => primaryDatacenter,
    publicReason: "the primary's servers have no token here and are authenticated by their certificate",
    run: async ({ primaryDatacenter, datacenter }, args) => {
      if (args.PrimaryDatacenter === primaryDatacenter && datacenter !== primaryDatacenter) {
        locator.setPushed(args.MeshGateways ?? [])
        onPushed()
      }
      return Empty.of()
    },
  }
}

export interface GatewaysPusherDependencies extends RetryDependencies {
  readonly state: State
  readonly router: Pick<WanRouter, 'datacenters' | 'servers' | 'forward'>
  readonly log: Logger
}

export class PrimaryGatewaysPusher {
  readonly #datacenter: string
  readonly #dependencies: GatewaysPusherDependencies
  readonly #stop = new AbortController()
  /** The push in flight per secondary; a newer push replaces it. */
  readonly #pushes = new Map<string, AbortController>()
  #cancelWatch: () => void = () => {}

  constructor(datacenter: string, dependencies: GatewaysPusherDependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
  }

  start(): void {
    this.pushToAll()
    const { watch } = this.#dependencies.state.read(listLocalMeshGateways)
    this.#cancelWatch = watch.onFire(() => {
      if (!this.#stop.signal.aborted) this.start()
    })
  }

  stop(): void {
    this.#stop.abort(new Error('the server is stopping'))
    this.#cancelWatch()
    for (const push of this.#pushes.values()) push.abort(this.#stop.signal.reason)
  }

  pushToAll(): void {
    for (const datacenter of this.#dependencies.router.datacenters()) {
      if (datacenter !== this.#datacenter) this.pushTo(datacenter)
    }
  }

  /**
   * Pushes the primary's current mesh gateways to a secondary, retrying until all Hanse servers in that secondary have
   * received the push.
   */
  pushTo(datacenter: string): void {
    this.#pushes.get(datacenter)?.abort(new Error('replaced by a newer push'))
    const push = new AbortController()
    this.#pushes.set(datacenter, push)
    void this.#push(datacenter, push.signal).finally(() => {
      if (this.#pushes.get(datacenter) === push) this.#pushes.delete(datacenter)
    })
  }

  /** A secondary's servers do not share pushed gateways with each other, so each server gets its own push. */
  async #push(datacenter: string, signal: AbortSignal): Promise<void> {
    const { state, router, log } = this.#dependencies
    const pushed = new Set<string>()
    const attempt = async (): Promise<'done'> => {
      const gateways = state.read(listLocalMeshGateways).value
      if (gateways.length === 0) return 'done'
      const body = encode(
        PushPrimaryGatewaysRequest,
        PushPrimaryGatewaysRequest.of({ PrimaryDatacenter: this.#datacenter, MeshGateways: gateways }),
      )
      const pending = router
        .servers(datacenter)
        .filter(({ node, status, isHanse }) => isHanse && status === 'alive' && !pushed.has(node))
      await Promise.all(
        pending.map(async ({ node }) => {
          try {
            const call = { method: METHOD, body, timeoutMs: PUSH_TIMEOUT_MS, own: true }
            await router.forward({ datacenter, node, signal, ...call })
            pushed.add(node)
          } catch (error) {
            if (netError.is(error, 'RPC_REMOTE')) pushed.add(node)
            else log.trace('failed to push the mesh gateways to a secondary', { node, error: errorMessageOf(error) })
          }
        }),
      )
      const all = router.servers(datacenter)
      if (signal.aborted || !router.datacenters().includes(datacenter)) return 'done'
      const ours = all.filter(({ isHanse }) => isHanse)
      if (all.length > 0 && ours.length === 0) return 'done'
      if (pushed.size > 0 && ours.every(({ node, status }) => status !== 'alive' || pushed.has(node))) return 'done'
      throw new Error(INCOMPLETE)
    }
    await new RetryLoop(RETRY, this.#dependencies).run(signal, attempt, ({ reason, isRepeated }) => {
      if (reason === INCOMPLETE || isRepeated) return
      log.warn('failed to push the mesh gateways, retrying', { datacenter, error: reason })
    })
  }
}
