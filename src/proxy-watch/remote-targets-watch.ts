/**
 * Watches what a proxy needs to know about its targets behind mesh gateways. All proxies of a server share the watches.
 *
 * Each input and what it depends on:
 * - the gateways on the route to a datacenter: see datacenter-gateways.ts
 * - a target's healthy instances: see remote-instances.ts
 */
import { isDeepStrictEqual } from 'node:util'
import { ObjectIdentityMemo, type Timer } from '#base'
import type { CompiledDiscoveryChain, DiscoveryTarget } from '#codec'
import {
  gatewayPathId,
  portNameForTarget,
  type RemoteTargetState,
  routesToInstances,
  routeToTarget,
  routeWithTunnels,
  type TunnelTopology,
  targetsBehindGateways,
  targetsNeedingRemoteState,
  type UpstreamQuery,
} from '#mesh'
import { readTunnelTopology } from './datacenter-gateways.ts'
import type { ProxyWatchDependencies } from './dependencies.ts'
import { DatacenterSubscription, type TargetInstances, type TargetSelector } from './remote-instances.ts'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { StateWatch, type WatchHandle, WatchMap } from './watches.ts'

/** The time that gateways and load balancers get to learn of a new path, before callers renew their connections. */
const GATEWAY_HEAD_START_MS = 1_000

interface GatewayPath {
  readonly id: string
  readonly routesToInstances: boolean
  readonly runsConsul: boolean
}

/** Includes the hub that a tunnel agent falls back to. Other hubs must not be able to renew this route's connections. */
function datacentersOnPath(from: string, to: string, mode: string, topology: TunnelTopology): readonly string[] {
  const names = routeWithTunnels(from, to, mode, topology).hops.map(({ datacenter }) => datacenter)
  const hasAgent = topology.isOutboundOnly(from) || topology.isOutboundOnly(to)
  return [...new Set([...names, ...(hasAgent ? topology.hubs.slice(0, 1) : [])])]
}

/** Watches the gateways on one route. A new ID is published late, so that new connections already take the new path. */
class GatewayPathWatch implements WatchHandle {
  path: GatewayPath
  readonly #watch: StateWatch<GatewayPath>
  readonly #timers = new Set<Timer>()

  constructor(here: string, to: string, mode: string, { state, clock }: ProxyWatchDependencies, onChange: () => void) {
    let isSupported = false
    const read = () =>
      this.#watch.get([], (tx) => {
        const topology = readTunnelTopology(state, tx, here)
        const destination = tx.federationStates.get(to)
        // The moment between two gateways says nothing about support, and a change replaces the callers' clusters.
        if (!destination || destination.MeshGateways?.length)
          isSupported = routesToInstances(destination?.MeshGateways ?? [])
        return {
          id: gatewayPathId(datacentersOnPath(here, to, mode, topology).flatMap(topology.gateways)),
          routesToInstances: isSupported,
          // A Consul primary drops the list of servers, but keeps the gateways' confirmation.
          runsConsul: destination !== undefined && !destination.Servers?.length && !isSupported,
        }
      })
    const publish = (change: Partial<GatewayPath>) => {
      const path = { ...this.path, ...change }
      if (isDeepStrictEqual(path, this.path)) return
      this.path = path
      onChange()
    }
    this.#watch = new StateWatch(state, () => {
      const { id, ...support } = read()
      publish(support)
      const timer = clock.after(GATEWAY_HEAD_START_MS, () => {
        this.#timers.delete(timer)
        publish({ id })
      })
      this.#timers.add(timer)
    })
    this.path = read()
  }

  end(): void {
    this.#watch.end()
    for (const timer of this.#timers) timer.cancel()
  }
}

/** Gives equal states the same identity, by which the clusters of a chain are memoized. */
const states = new ObjectIdentityMemo<RemoteTargetState>()

type Ref<P extends WatchHandle> = Pick<WatchRef<P>, 'part' | 'end'>

/** The watches for the remote targets of one proxy. */
export class RemoteTargetsWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #paths = new WatchMap<Ref<GatewayPathWatch>>()
  readonly #instances = new WatchMap<Ref<TargetInstances>>()

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /** Returns the state of each target that needs one. `chains` is in the order of `queries`. */
  async get(
    queries: readonly UpstreamQuery[],
    chains: readonly CompiledDiscoveryChain[],
  ): Promise<ReadonlyMap<DiscoveryTarget, RemoteTargetState>> {
    const factory = this.#factory
    const { datacenter } = factory.here
    const needed = queries.flatMap((query, index) => {
      const forRouting = targetsNeedingRemoteState(chains[index]!, datacenter)
      const isOnlyForRefusal = Boolean(query.isOptional && forRouting.length === 0)
      const targets = isOnlyForRefusal ? targetsBehindGateways(chains[index]!, datacenter) : forRouting
      return targets.map((target) => ({ query, target, isOnlyForRefusal }))
    })
    const keys: string[] = []
    const use = <P extends WatchHandle>(map: WatchMap<Ref<P>>, id: unknown, make: (onChange: () => void) => P): P => {
      const key = JSON.stringify(id)
      keys.push(key)
      return map.of(key, () => factory.serverWatch(key, make)).part
    }
    const watched = needed.map(({ query, target, isOnlyForRefusal }) => {
      const { Datacenter, Service, ServiceSubset: Subset } = target
      const route = routeToTarget(target, datacenter)
      const { path } = use(
        this.#paths,
        route,
        (notify) => new GatewayPathWatch(datacenter, Datacenter, route.mode, factory.dependencies, notify),
      )
      if (!path.routesToInstances || target.External || !factory.allows.serviceRead(Service)) return { target, path }
      const selector = { Service, Subset, Port: portNameForTarget(query, target), isOnlyForRefusal }
      const watch = use(this.#instances, [Datacenter, selector], (notify) =>
        subscribe(factory, Datacenter, selector, notify),
      )
      return { target, path, watch }
    })
    this.#paths.keepOnly(keys)
    this.#instances.keepOnly(keys)
    await Promise.all(watched.map(({ watch }) => watch?.isOnlyForRefusal || watch?.settled))
    return new Map(
      watched.map(({ target, path, watch }) => {
        const { instances, isRoutable = false, isDown = false } = watch ?? {}
        const key = watch && isRoutable ? [path, instances ?? watch] : [path]
        const flags = { ...(isDown && { isDown }), ...(path.runsConsul && { runsConsul: true }) }
        return [target, states.get(key, () => ({ pathId: path.id, isRoutable, instances, ...flags }))]
      }),
    )
  }

  end(): void {
    this.#paths.end()
    this.#instances.end()
  }
}

function subscribe(factory: WatchFactory, datacenter: string, selector: TargetSelector, onChange: () => void) {
  // The target outlives the proxy that needed it first, so it must not retain that proxy's callback.
  const subscription = factory
    .withOnChange(onChange)
    .serverWatch(`instances in ${datacenter}`, () => new DatacenterSubscription(datacenter, factory.dependencies))
  return subscription.part.add(selector, onChange, subscription.end.bind(subscription))
}
