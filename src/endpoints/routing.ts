/**
 * Where a call has to be done: in this datacenter or in another one, by any server or by the leader, and for whom.
 *
 * Source: docs/protocol/rpc.md §7.
 */

import { messageOf } from '#base'
import { netError } from '#net'
import { datacenterOf, type Routed, remoteCode } from './addressing.ts'
import { endpointError } from './errors.ts'
import { ANY_DATACENTER, type AnyOperation, type OperationBase, type RoutedArgs, type Scope } from './operation.ts'
import type { Ports } from './ports.ts'
import type { Facts } from './rights.ts'

/** Longest time for the leader's answer, the wait for an election included. */
const LEADER_TIMEOUT_MS = 20_000

interface Datacenters {
  readonly datacenter: string
  readonly primaryDatacenter: string
}

/** Where we are, and what is known here. */
export interface Site extends Datacenters {
  readonly facts: Facts
}

/** The datacenter that has to do a call, if it is not this one. */
export function elsewhere<A extends RoutedArgs>(operation: Routed<A>, args: A, site: Site): string | undefined {
  const { datacenter, primaryDatacenter, facts } = site
  const { scope, route } = operation
  if (scope === 'here') return undefined
  const named = route === undefined ? datacenterOf(args) : route.get(args)
  const wanted = scope === 'primary' ? primaryDatacenter : named
  if (wanted !== '' && wanted !== datacenter) return wanted
  if (datacenter === primaryDatacenter || !operation.inPrimary?.(args, facts)) return undefined
  return primaryDatacenter
}

/**
 * Refuses a call for the primary that has come from another datacenter: its sender takes this one for the primary, and
 * the call could be forwarded in a circle.
 *
 * @throws HanseError NOT_PRIMARY
 */
export function refuseAsPrimary(
  { name, scope }: { readonly name: string; readonly scope: Scope },
  args: object,
  { datacenter, primaryDatacenter }: Datacenters,
): void {
  if (scope !== 'primary' || datacenterOf(args) !== datacenter) return
  throw endpointError('NOT_PRIMARY', { operation: name, datacenter, primaryDatacenter })
}

/** What is known of who calls from the wire. */
export interface WireCaller {
  /** The caller's address, for the log. */
  readonly remote: string
  /** Whether it has shown that it is a server of a datacenter, or of any; absent: it has not. */
  readonly isServerOf?: ((datacenter: string | undefined) => boolean) | undefined
}

/** Refuses others than servers where only these may call. @throws HanseError SERVERS_ONLY */
export function checkCaller<A extends RoutedArgs>(
  operation: OperationBase<A, unknown>,
  args: A,
  { isServerOf, remote }: WireCaller,
  here: Datacenters,
): void {
  const datacenter = operation.callers?.(args, here)
  if (datacenter === undefined || isServerOf?.(datacenter === ANY_DATACENTER ? undefined : datacenter)) return
  throw endpointError('SERVERS_ONLY', { operation: operation.name, datacenter, remote })
}

/**
 * The way to have the leader do a call, where only that can and we are not it.
 *
 * @param servers - those of this datacenter; absent where there is only one
 * @param caller - its signal ends the call; asked for only where there is one to make, because it is costly to have
 * @returns takes encoded arguments and gives the encoded reply
 */
export function leaderCall(
  { name, onLeader }: Pick<AnyOperation, 'name' | 'onLeader'>,
  servers: Ports['servers'],
  caller: { readonly signal?: AbortSignal | undefined },
): ((body: Buffer) => Promise<Buffer>) | undefined {
  if (!onLeader || !servers || servers.leading) return undefined
  return async (body) => {
    const { signal } = caller
    try {
      return await servers.askLeader(name, body, { timeoutMs: LEADER_TIMEOUT_MS, ...(signal && { signal }) })
    } catch (error) {
      if (!netError.is(error, 'RPC_REMOTE')) throw error
      const text = messageOf(error)
      throw endpointError(remoteCode(text), { text }, error)
    }
  }
}
