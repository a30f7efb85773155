/**
 * Watches the paths to other datacenters: probes them, and reacts when gateways, servers or reachability change.
 */

import { isDeepStrictEqual } from 'node:util'
import { listLocalMeshGateways } from '#endpoints'
import type { GossipEvent } from '#gossip'
import type { FederationDependencies, FederationOptions } from '../dependencies.ts'
import type { WanRouter } from '../wan/router.ts'
import { parseServerMember } from '../wan/servers.ts'
import type { WanMembership } from '../wan/wan-membership.ts'
import { DatacenterProbe } from './probe.ts'

interface ConnectivityDependencies extends FederationDependencies {
  readonly router: WanRouter
  readonly membership: WanMembership
  readonly onReachable: (datacenter: string) => void
}

export class ConnectivityMonitor {
  readonly #options: FederationOptions
  readonly #dependencies: ConnectivityDependencies
  readonly #probe: DatacenterProbe
  #primaryWasLost = false

  constructor(options: FederationOptions, dependencies: ConnectivityDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    const { link, router, clock, random } = dependencies
    const retryFailed = link.dialer.retryFailed.bind(link.dialer)
    this.#probe = new DatacenterProbe({ router, reachability: link.reachability, clock, random, retryFailed })
  }

  /** Starts probing, once federation is active. @returns a function that stops it */
  start(): () => void {
    const { wan, link } = this.#dependencies
    this.#probe.start()
    const stopGossip = wan?.on((event) => this.#onGossip(event))
    const stopReachability = link.reachability.onChange((datacenter, reachable) =>
      this.#onReachable(datacenter, reachable),
    )
    return () => {
      stopReachability()
      stopGossip?.()
      this.#probe.stop()
    }
  }

  forgetPrimaryOutage(): void {
    this.#primaryWasLost = false
  }

  /**
   * Feeds store changes to the gateway locator. Local gateways come from the catalog, because the local federation
   * state is stale while the primary is unreachable.
   * @returns a function that stops it
   */
  watchGateways(): () => void {
    const { state, link, membership } = this.#dependencies
    let cancel = () => {}
    let known: unknown
    const follow = () => {
      const { value, watch } = state.read((tx) => ({
        states: tx.federationStates.all(),
        own: listLocalMeshGateways(tx),
      }))
      link.locator.setStates(value.states)
      link.locator.setOwn(value.own)
      membership.setSecondaries(value.states)
      // Each push of endpoints rewrites a state, and must not close the circuit breaker of the lost primary.
      const paths = [value.own, value.states.map((each) => (each.Pushes > 0 ? each.MeshGateways : each))]
      if (!isDeepStrictEqual(paths, known)) this.retryUnreachable()
      known = paths
      cancel = watch.onFire(follow)
    }
    follow()
    return () => cancel()
  }

  /** After a gateway change, immediately retries the datacenters that were unreachable. */
  retryUnreachable(): void {
    const { link, router, membership } = this.#dependencies
    const { reachability, activation } = link
    membership.wakeSecondaryJoins()
    for (const datacenter of router.datacenters()) {
      if (datacenter === this.#options.datacenter || reachability.path(datacenter)?.reachable) continue
      reachability.resetCircuit(datacenter)
      if (activation.isActive) this.#probe.pingNow(datacenter)
    }
  }

  #onGossip(event: GossipEvent): void {
    const { router } = this.#dependencies
    if (event.type === 'member-failed' || event.type === 'member-leave') {
      for (const member of event.members) {
        const server = parseServerMember(member)
        if (server && server.datacenter !== this.#options.datacenter) void router.handleFailedServer(server)
      }
    }
    if (event.type !== 'member-join' && event.type !== 'member-update') return
    for (const member of event.members) {
      const server = parseServerMember(member)
      if (server && server.datacenter !== this.#options.datacenter) this.#probe.pingNow(server.datacenter)
    }
  }

  #onReachable(datacenter: string, reachable: boolean): void {
    const { log, link, membership, onReachable } = this.#dependencies
    const primary = datacenter === this.#options.primaryDatacenter
    if (reachable) log.info('datacenter reachable', { datacenter, primary })
    else {
      const path = link.reachability.path(datacenter)
      log.warn(primary ? 'degraded: primary unreachable' : 'datacenter unreachable', {
        datacenter,
        error: path?.lastError,
      })
    }
    if (!reachable) {
      link.carrier.drop(datacenter)
      this.#primaryWasLost ||= primary
      return
    }
    if (primary) {
      if (this.#primaryWasLost) membership.rejoinPrimary()
      this.#primaryWasLost = false
    }
    onReachable(datacenter)
  }
}
