/**
 * Estimates the Envoy configuration that a discovery chain expands to. A route is repeated for each split behind it, and a
 * failover target for each subset, so a few small entries could otherwise exhaust the memory of the servers and of Envoy.
 */
import type { CompiledDiscoveryChain, DiscoveryGraphNode } from '#codec'

export const MIB = 1024 * 1024
/** The size limit of a chain for a write. It is enough for 4,096 routes, each to a service of its own. */
export const MAX_CHAIN_BYTES = 16 * MIB
/** How many times a write's limit proxies are still sent, because replication, restores and earlier releases do not apply it. */
export const STORED_SIZE_FACTOR = 2
/** The cost of a target: a cluster, with its TLS settings. */
export const TARGET_BYTES = 2_048
/** The cost of an Envoy route with the default retries, and of each cluster behind it, besides their settings. */
export const ROUTE_BYTES = 640
export const BRANCH_BYTES = 128

/** Returns about the length of a value's JSON. */
export function sizeOf(value: unknown): number {
  if (typeof value === 'string') return value.length + 2
  if (typeof value !== 'object' || value === null) return 4
  let bytes = 2
  if (Array.isArray(value)) for (const item of value) bytes += sizeOf(item) + 1
  else for (const key in value) bytes += key.length + 4 + sizeOf(Reflect.get(value, key))
  return bytes
}

/** The clusters behind a route: their number, and the size of the settings that they add to it. */
export interface Branches {
  readonly count: number
  readonly bytes: number
}

/** Returns the branches of a splitter or resolver node. */
export function branchesOf(key: string, nodeOf: (key: string) => DiscoveryGraphNode | null | undefined): Branches {
  const splits = nodeOf(key)?.Splits ?? [{ NextNode: key }]
  let bytes = 0
  for (const split of splits) bytes += sizeOf(split) + sizeOf(split && nodeOf(split.NextNode)?.LoadBalancer)
  return { count: splits.length, bytes }
}

/** Estimates the size of a route. In the worst case, each branch is an Envoy route with all of the route's settings. */
export const routeBytes = (settings: unknown, { count, bytes }: Branches): number =>
  ROUTE_BYTES + count * (BRANCH_BYTES + sizeOf(settings)) + bytes

/** Estimates the size of a chain's routes in one virtual host. */
export function chainRouteBytes({ Nodes, StartNode }: CompiledDiscoveryChain): number {
  const routes = Nodes?.[StartNode]?.Routes ?? [{ Definition: null, NextNode: StartNode }]
  let bytes = 0
  for (const route of routes) {
    if (route)
      bytes += routeBytes(
        route.Definition,
        branchesOf(route.NextNode, (key) => Nodes?.[key]),
      )
  }
  return bytes
}
