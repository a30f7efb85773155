/**
 * Bounded in-memory history of the federation: recent changes, and the traffic and tunnels reported by gateways.
 *
 * Every server records changes, so that a new leader has a history too. Gateways report only to the leader, so every
 * server responds with the leader's history, and all responses are identical.
 */
import { type Clock, errorMessageOf, type Logger } from '#base'
import { FederationHistoryReply as HistoryReply, type TunnelObservation } from '#client'
import { ReplicationStatusRequest } from '#codec'
import type { CallOperation, RpcEndpoints } from '#endpoints'
import { GatewayTrafficCollector, type GatewayTrafficDependencies } from '../gateways/gateway-traffic.ts'
import { federationChangesBetween } from './changes.ts'
import type { FederationChange, FederationView } from './status.ts'

/** Maximum number of changes retained; certificate renewals are evicted first. */
export const MAX_FEDERATION_HISTORY_ENTRIES = 200

export class FederationHistory {
  readonly traffic: GatewayTrafficCollector
  readonly #clock: Clock
  readonly #log: Logger
  readonly #tunnels: () => readonly TunnelObservation[]
  readonly #since: string
  /** The recorded changes, oldest first. */
  readonly #changes: FederationChange[] = []
  #last: FederationView | undefined

  constructor(
    dependencies: GatewayTrafficDependencies & { readonly log: Logger },
    tunnels: () => readonly TunnelObservation[] = () => [],
  ) {
    this.#tunnels = tunnels
    this.traffic = new GatewayTrafficCollector(dependencies)
    this.#clock = dependencies.clock
    this.#log = dependencies.log
    this.#since = new Date(dependencies.clock.wallMs()).toISOString()
  }

  /** Records the changes since the previous view. */
  record(view: FederationView): void {
    this.#changes.push(...federationChangesBetween(this.#last, view, this.#clock.wallMs()))
    this.#last = view
    this.traffic.measure()
    while (this.#changes.length > MAX_FEDERATION_HISTORY_ENTRIES) {
      const routine = this.#changes.findIndex(({ Code }) => Code === 'CERTIFICATE_RENEWED')
      this.#changes.splice(Math.max(0, routine), 1)
    }
  }

  /** The history that this server has recorded. */
  get own(): HistoryReply {
    return {
      Traffic: this.traffic.status,
      Changes: this.#changes.toReversed(),
      ChangesSince: this.#since,
      Tunnels: this.#tunnels(),
    }
  }

  /** The RPC operation with which servers fetch the leader's history. Consul has no equivalent. */
  get operation(): CallOperation<ReplicationStatusRequest, HistoryReply> {
    return {
      name: 'Hanse.History',
      access: 'call',
      args: ReplicationStatusRequest,
      reply: HistoryReply,
      scope: 'here',
      onLeader: true,
      callers: (_, { datacenter }) => datacenter,
      publicReason:
        'only servers of this datacenter may call it, and they check ACLs before passing the history to a client',
      run: async () => this.own,
    }
  }

  /** Fetches the leader's history. If that fails, returns the history that this server recorded. */
  async fetchFromLeader(endpoints: RpcEndpoints): Promise<HistoryReply> {
    try {
      return await endpoints.call(this.operation, ReplicationStatusRequest.of(), { internal: true })
    } catch (error) {
      this.#log.debug('failed to get the federation history from the leader', { error: errorMessageOf(error) })
      return this.own
    }
  }
}
