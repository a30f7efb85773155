/**
 * The federation's leader tasks. Every datacenter runs federation state anti-entropy. In addition, the primary pushes
 * its mesh gateway addresses to the secondaries, and a secondary runs replication and pushes its state to the
 * secondaries that need it.
 */

import { formatHostPort } from '#base'
import { type FederationStateReporter, FederationStateRequest } from '#codec'
import { federationState, type RpcEndpoints } from '#endpoints'
import { type FederationDependencies, type FederationOptions, isPrimary } from './dependencies.ts'
import { startDatacenterReaper } from './gateways/datacenter-reaper.ts'
import { FederationStateAntiEntropy } from './gateways/federation-states.ts'
import { PrimaryGatewaysPusher } from './gateways/primary-gateways.ts'
import type { PushedStates } from './peers/pushed-states.ts'
import { StatePusher } from './peers/state-pusher.ts'
import type { ReplicationManager } from './replication/replicators.ts'
import { reapServiceRecords } from './services/upkeep.ts'
import type { TrustRuntime } from './trust/trust-runtime.ts'
import { primaryLacks, primaryStoresRecords } from './wan/feature-gates.ts'
import type { WanRouter } from './wan/router.ts'
import { isServerMemberEvent, parseServerMember } from './wan/servers.ts'

interface LeaderTaskDependencies extends FederationDependencies {
  readonly router: WanRouter
  readonly replicators: ReplicationManager
  readonly pushedStates: PushedStates
  readonly trust: TrustRuntime
}

export class FederationLeaderTasks {
  readonly #options: FederationOptions
  readonly #dependencies: LeaderTaskDependencies
  #antiEntropy: FederationStateAntiEntropy | undefined
  #pusher: PrimaryGatewaysPusher | undefined

  constructor(options: FederationOptions, dependencies: LeaderTaskDependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  /** @returns a function that stops the tasks */
  start(endpoints: RpcEndpoints, signal: AbortSignal): () => void {
    const stopAntiEntropy = this.#startAntiEntropy(endpoints)
    const stopRest = isPrimary(this.#options) ? this.#startPrimary(endpoints) : this.#startReplicators(endpoints)
    const stopTrust = this.#dependencies.trust.lead()
    const stop = () => {
      stopTrust()
      stopRest()
      stopAntiEntropy()
    }
    // Stop as soon as leadership is lost, without waiting for other leader tasks to shut down. The next leader may
    // already be replicating.
    signal.addEventListener('abort', stop, { once: true })
    return stop
  }

  wakeAntiEntropy(): void {
    this.#antiEntropy?.wake()
  }

  /** Does nothing unless this server leads the primary. */
  pushGatewaysTo(datacenter: string): void {
    if (isPrimary(this.#options)) this.#pusher?.pushTo(datacenter)
  }

  #startAntiEntropy(endpoints: RpcEndpoints): () => void {
    const { state, clock, random, log, metrics, lan, wan, router } = this.#dependencies
    let storesRecords = primaryStoresRecords(this.#options, this.#dependencies)
    const antiEntropy = new FederationStateAntiEntropy(this.#options.datacenter, {
      state,
      clock,
      random,
      metrics,
      log: log.named('federation-state'),
      servers: () => this.#ownServers(),
      storesRecords: () => storesRecords,
      onServicesChange: () => statePusher.trigger(),
      apply: async (request) => {
        if (primaryLacks(this.#options, router, 'federationStates')) return undefined
        const Token = endpoints.acl.replicationToken()
        const args = FederationStateRequest.of({ ...request, Token })
        return await endpoints.call(federationState.apply, args, { internal: true })
      },
    })
    this.#antiEntropy = antiEntropy
    const statePusher: StatePusher = new StatePusher(this.#options, {
      ...this.#dependencies,
      log: log.named('federation-state'),
      antiEntropy,
      storesRecords: () => storesRecords,
    })
    const upkeep = new AbortController()
    if (isPrimary(this.#options)) reapServiceRecords(upkeep.signal, this.#dependencies)
    const checkServers = () => {
      const before = storesRecords
      storesRecords = primaryStoresRecords(this.#options, this.#dependencies)
      if (storesRecords !== before) antiEntropy.recheck()
    }
    const stops = [lan, wan].map((pool) => pool?.on((event) => void (isServerMemberEvent(event) && checkServers())))
    antiEntropy.start()
    if (!isPrimary(this.#options)) statePusher.start()
    return () => {
      statePusher.stop()
      for (const stop of stops) stop?.()
      upkeep.abort()
      antiEntropy.stop()
      if (this.#antiEntropy === antiEntropy) this.#antiEntropy = undefined
    }
  }

  #ownServers(): readonly FederationStateReporter[] {
    return this.#dependencies.lan.members().flatMap((member) => {
      const server = member.status === 'alive' ? parseServerMember(member) : undefined
      if (!server) return []
      return [{ ID: server.nodeId, Name: server.node, Address: formatHostPort(server.address, server.rpcPort) }]
    })
  }

  #startPrimary(endpoints: RpcEndpoints): () => void {
    const pusher = new PrimaryGatewaysPusher(this.#options.datacenter, this.#dependencies)
    this.#pusher = pusher
    pusher.start()
    const stopForgetting = startDatacenterReaper({
      ...this.#dependencies,
      datacenters: () => this.#dependencies.router.datacenters(),
      remove: async (State) => {
        await endpoints.call(federationState.apply, FederationStateRequest.of({ Op: 'delete', State }), {
          internal: true,
        })
      },
    })
    return () => {
      stopForgetting()
      pusher.stop()
      if (this.#pusher === pusher) this.#pusher = undefined
    }
  }

  #startReplicators(endpoints: RpcEndpoints): () => void {
    if (!this.#dependencies.wan) return () => {}
    return this.#dependencies.replicators.start(endpoints)
  }
}
