/**
 * RPC routing: selects the datacenter for a call, forwards leader-only calls, and restricts server-only calls.
 *
 * Source: docs/protocol/rpc.md §7.
 */

import { errorMessageOf, foldCase } from '#base'
import { netError } from '#net'
import { classifyRemoteError, type DatacenterRoutingFields, datacenterFromArgs, scopeOf } from './addressing.ts'
import { appendCallerDatacenter } from './caller-datacenter.ts'
import { endpointError } from './errors.ts'
import { ANY_DATACENTER, type AnyOperation, type OperationArgs, type OperationBase } from './operation.ts'
import type { OperationDependencies } from './operation-dependencies.ts'
import type { AuthorizationContext } from './permissions.ts'

/** Timeout for the leader's response, including the wait for an election. */
const LEADER_TIMEOUT_MS = 20_000

interface Datacenters {
  readonly datacenter: string
  readonly primaryDatacenter: string
}

/** The local and primary datacenter names, with access to local state. */
export interface RoutingContext extends Datacenters {
  readonly facts: AuthorizationContext
}

/** Returns the datacenter to forward a call to, or undefined if it runs locally. */
export function datacenterToForwardTo<A extends OperationArgs>(
  operation: DatacenterRoutingFields<A>,
  args: A,
  site: RoutingContext,
): string | undefined {
  const { datacenter, primaryDatacenter, facts } = site
  const [scope, route] = [scopeOf(operation, args), operation.route]
  if (scope === 'here') return undefined
  const named = route === undefined ? datacenterFromArgs(args) : route.get(args)
  const wanted = scope === 'primary' ? primaryDatacenter : named
  if (wanted !== '' && wanted !== datacenter) return wanted
  if (datacenter === primaryDatacenter || !operation.inPrimary?.(args, facts)) return undefined
  return primaryDatacenter
}

/**
 * Rejects a primary-only call from a datacenter that wrongly considers this datacenter to be the primary. Forwarding
 * the call could create a loop.
 *
 * @throws HanseError NOT_PRIMARY
 */
export function rejectMisdirectedPrimaryCall<A extends object>(
  operation: DatacenterRoutingFields<A> & { readonly name: string },
  args: A,
  { datacenter, primaryDatacenter }: Datacenters,
): void {
  if (scopeOf(operation, args) !== 'primary' || datacenterFromArgs(args) !== datacenter) return
  throw endpointError('NOT_PRIMARY', { operation: operation.name, datacenter, primaryDatacenter })
}

/** The identity of an RPC client. */
export interface RpcClientIdentity {
  /** The client's address, for logging. */
  readonly remote: string
  /** The datacenter in the client's server certificate. */
  readonly callerDatacenter?: string | undefined
  /**
   * Returns whether the client has authenticated as a server of the given datacenter, or of any datacenter if none is
   * given. Unset if the client has not authenticated as a server.
   */
  readonly isServerOf?: ((datacenter: string | undefined) => boolean) | undefined
}

/** Rejects a server-only call from a client that is not a permitted server. @throws HanseError SERVERS_ONLY */
export function authorizeServerOnlyCall<A extends OperationArgs>(
  operation: OperationBase<A, unknown>,
  args: A,
  { isServerOf, remote }: RpcClientIdentity,
  here: Datacenters,
): void {
  const datacenter = operation.callers?.(args, here)
  if (datacenter === undefined || isServerOf?.(datacenter === ANY_DATACENTER ? undefined : datacenter)) return
  throw endpointError('SERVERS_ONLY', { operation: operation.name, datacenter, remote })
}

/**
 * Refuses to relay a server-only call from one remote datacenter to another. The target would see this datacenter's
 * certificate, and would wrongly attribute the call to this datacenter.
 *
 * @throws HanseError SERVERS_ONLY
 */
export function rejectRelayedServerCall<A extends OperationArgs>(
  operation: OperationBase<A, unknown>,
  args: A,
  { callerDatacenter, remote }: RpcClientIdentity,
  here: Datacenters,
): void {
  if (!isOtherDatacenter(callerDatacenter, here.datacenter) || operation.callers?.(args, here) === undefined) return
  throw endpointError('SERVERS_ONLY', { operation: operation.name, datacenter: here.datacenter, remote })
}

export function isOtherDatacenter(caller: string | undefined, datacenter: string): caller is string {
  return caller !== undefined && caller !== foldCase(datacenter)
}

/**
 * Returns a function that forwards a call to the leader, if the operation is leader-only and this server is not the
 * leader.
 *
 * @param servers - this datacenter's servers; unset if there is only one
 * @param caller - provides the abort signal, which is read lazily because it is expensive to create
 * @returns a function from encoded arguments to the encoded reply
 */
export function createLeaderForwarder(
  { name, onLeader }: Pick<AnyOperation, 'name' | 'onLeader'>,
  servers: OperationDependencies['servers'],
  caller: { readonly signal?: AbortSignal | undefined; readonly callerDatacenter?: string | undefined },
  datacenter: string,
): ((body: Buffer) => Promise<Buffer>) | undefined {
  if (!onLeader || !servers || servers.leading) return undefined
  return async (body) => {
    const { signal, callerDatacenter } = caller
    try {
      const isForeign = isOtherDatacenter(callerDatacenter, datacenter)
      const method = isForeign ? appendCallerDatacenter(name, callerDatacenter) : name
      return await servers.callLeader(method, body, { timeoutMs: LEADER_TIMEOUT_MS, ...(signal && { signal }) })
    } catch (error) {
      if (!netError.is(error, 'RPC_REMOTE')) throw error
      const text = errorMessageOf(error)
      throw endpointError(classifyRemoteError(text), { text }, error)
    }
  }
}
