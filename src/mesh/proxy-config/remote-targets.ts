/**
 * Targets behind mesh gateways: their healthy instances, and the gateways that their connections pass.
 */
import { hash } from 'node:crypto'
import type { CheckServiceNode, CompiledDiscoveryChain, DiscoveryTarget, RoutableInstance } from '#codec'
import { routeToTarget } from '../datacenter-route.ts'
import { ANY_INSTANCE, instanceSniWildcard } from '../instance-routing.ts'
import { isL7Protocol } from '../names.ts'
import { endpointPerInstance, isServing, isVacant, MAX_WEIGHT } from './endpoints.ts'
import type { RemoteInstance, RemoteTarget, ResolvedTarget } from './types.ts'
import { hasSessionAffinity } from './upstream-chain.ts'

/** A server's knowledge of a target behind mesh gateways. */
export interface RemoteTargetState {
  /** The result of gatewayPathId(). */
  readonly pathId: string
  /** See `RemoteTarget.IsRoutable`. */
  readonly isRoutable: boolean
  /** Undefined if unknown. */
  readonly instances: readonly Omit<RemoteInstance, 'SNI'>[] | undefined
  /** See `RemoteTarget.IsDown`. */
  readonly isDown?: boolean
  /** Whether nothing in the federation state of the target's datacenter shows that Hanse has published it. */
  readonly runsConsul?: boolean
}

/** Whether a chain calls a Service of another datacenter with session affinity. A mesh gateway cannot see the client. */
const hasRemoteAffinity = (chain: CompiledDiscoveryChain, here: string): boolean =>
  chain.Datacenter !== here && hasSessionAffinity(chain)

/**
 * Returns the targets whose remote state matters. A TCP upstream without affinity needs it only to choose between
 * targets, because the mesh gateway picks a healthy instance for each connection.
 */
export function targetsNeedingRemoteState(chain: CompiledDiscoveryChain, here: string): DiscoveryTarget[] {
  const isNeeded = targetsOf(chain).length > 1 || isL7Protocol(chain.Protocol) || hasRemoteAffinity(chain, here)
  return isNeeded ? targetsBehindGateways(chain, here) : []
}

const targetsOf = ({ Targets }: CompiledDiscoveryChain) => Object.values(Targets ?? {}).filter((each) => each !== null)

/** Returns the targets of a chain that are reached through mesh gateways. */
export const targetsBehindGateways = (chain: CompiledDiscoveryChain, here: string): DiscoveryTarget[] =>
  targetsOf(chain).filter((target) => routeToTarget(target, here).mode !== 'none')

/** Identifies a set of healthy gateways. Both addresses count, because gateways may share a load balancer. */
export function gatewayPathId(gateways: readonly CheckServiceNode[]): string {
  const endpoints = (['lan', 'wan'] as const).flatMap((side) => endpointPerInstance(gateways, side, false))
  const addresses = endpoints.flatMap(({ Address, Port, Healthy }) => (Healthy ? `${Address}:${Port}` : []))
  return hash('sha256', addresses.sort().join()).slice(0, 8)
}

/** Validates an instance that another datacenter has sent. */
export const isValidRoutableInstance = ({ Key, Weight }: RoutableInstance): boolean =>
  /^[0-9a-f]{12}$/.test(Key) && Weight >= 1 && Weight <= MAX_WEIGHT

/** Converts the state of a target to its form in a proxy config. */
export function resolveRemoteTarget(
  target: DiscoveryTarget,
  chain: CompiledDiscoveryChain,
  here: string,
  Gateways: RemoteTarget['Gateways'],
  { pathId, isRoutable, instances, isDown }: RemoteTargetState,
): RemoteTarget {
  const wildcard = isRoutable ? instanceSniWildcard(target) : undefined
  const Instances = wildcard && instances?.map((each) => ({ ...each, SNI: wildcard.replace(ANY_INSTANCE, each.Key) }))
  const IsRoutable = wildcard !== undefined
  const IsPooled = isL7Protocol(chain.Protocol) || (IsRoutable && hasRemoteAffinity(chain, here))
  return {
    PathID: pathId,
    IsPooled,
    IsRoutable,
    Gateways,
    ...(Instances && { Instances, ...(isDown && { IsDown: true }) }),
  }
}

/**
 * Removes the gateways of targets that have no healthy instance, so that calls fail over without trying them. If no
 * target would remain, the gateways stay: they learn of a new instance before the caller does.
 */
export function withoutVacantTargets(targets: readonly ResolvedTarget[]): readonly ResolvedTarget[] {
  if (!targets.some(isServing)) return targets
  return targets.map((each) => (isVacant(each) ? { ...each, Endpoints: [] } : each))
}
