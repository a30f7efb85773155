/**
 * Forwards RPC calls to other datacenters as encoded bytes, preserving the text of their errors.
 *
 * Source: docs/protocol/rpc.md §6 to §9.
 */

import { errorMessageOf, type Metrics, NS_PER_MS } from '#base'
import {
  ACLTokenGetRequest,
  ACLTokenResponse,
  DCSpecificRequest,
  decode,
  EmptyReadRequest,
  encode,
  IndexedCARoots,
  type QueryOptions,
  type Struct,
} from '#codec'
import { isBusyTimeout, netError } from '#net'
import { classifyRemoteError } from './addressing.ts'
import { endpointError } from './errors.ts'
import { DEFAULT_MODE_MAX_STALENESS_MS } from './freshness.ts'
import type { DatacenterFieldAccessors, RemoteCallOptions, RpcMethodSchema } from './operation.ts'
import type { ForwardedRpcRequest, OperationDependencies, RpcRouter } from './operation-dependencies.ts'
import type { AclPermissions, AuthorizationContext } from './permissions.ts'
import { RemoteBlockingQueryCoalescer } from './remote-blocking-queries.ts'
import { forwardedArgsAndTimeout, type QueryTimeouts } from './timeouts.ts'

/** Prefix added to a remote error, once per hop. */
const HOP_PREFIX = 'rpc error making call: '

/** The RPC call that resolves a token in the primary when the token is not stored locally. */
const TOKEN_READ_CALL: RpcMethodSchema<ACLTokenGetRequest, ACLTokenResponse> = {
  name: 'ACL.TokenRead',
  args: ACLTokenGetRequest,
  reply: ACLTokenResponse,
}
const CA_ROOTS_CALL: RpcMethodSchema<DCSpecificRequest, IndexedCARoots> = {
  name: 'ConnectCA.Roots',
  args: DCSpecificRequest,
  reply: IndexedCARoots,
}
const TOKEN_READ_TIMEOUT_MS = 10_000
const PING_TIMEOUT_MS = 5_000

/** The fields of an operation that are needed to forward a call. */
export interface ForwardableOperation<A> {
  readonly name: string
  readonly access: string
  readonly args: Struct<A>
  readonly route?: DatacenterFieldAccessors<A>
  readonly needsTokenAtOrigin?: boolean
  authorize?(args: A, permissions: AclPermissions, facts: AuthorizationContext): void
  checkSent?(args: A, datacenter: string, ports: OperationDependencies): void
}

/** The client that a call is forwarded for, and its cancellation signal. */
export interface ForwardedCallOrigin {
  /** Key for sharing blocking query slots fairly. */
  readonly name: string
  /** Whether this is an internal call, made by the server itself and not for a client. */
  readonly own: boolean
  readonly signal: AbortSignal | undefined
}

export class RpcForwarder {
  readonly #router: RpcRouter
  readonly #waits: QueryTimeouts
  readonly #remoteWaits: RemoteBlockingQueryCoalescer

  constructor(router: RpcRouter, waits: QueryTimeouts, metrics: Metrics) {
    this.#router = router
    this.#waits = waits
    this.#remoteWaits = new RemoteBlockingQueryCoalescer(metrics)
  }

  /**
   * Resolves a token in the primary. The read is consistent, because a primary server that is cut off from its store
   * could still return revoked tokens.
   *
   * @param wasGood - whether the token was valid a moment ago. If so, a stale read is enough, provided that the
   *   responding server is still in contact with its store. The stale read keeps the client from waiting on an
   *   unresponsive store. The call also uses the capacity reserved for internal calls, so that client load cannot delay
   *   a revocation.
   */
  async fetchToken(secret: string, datacenter: string, wasGood: boolean): Promise<ACLTokenResponse> {
    const call = (how: Pick<QueryOptions, 'AllowStale'> | Pick<QueryOptions, 'RequireConsistent'>) => {
      const query = { Datacenter: datacenter, TokenID: secret, TokenIDType: 'secret', Expanded: true, ...how }
      return this.call(TOKEN_READ_CALL, ACLTokenGetRequest.of(query), {
        datacenter,
        timeoutMs: TOKEN_READ_TIMEOUT_MS,
        own: wasGood,
      })
    }
    if (wasGood) {
      const reply = await call({ AllowStale: true }).catch((error: unknown) => {
        if (!endpointError.is(error, 'REMOTE_REFUSED')) throw error
      })
      const isCurrent = reply?.KnownLeader === true && reply.LastContact <= DEFAULT_MODE_MAX_STALENESS_MS * NS_PER_MS
      if (reply && reply.Token !== null) {
        if (isCurrent) return reply
        throw endpointError('NO_CLUSTER_LEADER', {})
      }
    }
    return call({ RequireConsistent: true })
  }

  /** Fetches a datacenter's CA roots, which are used to verify the primary's identity. */
  fetchRoots(datacenter: string, own: boolean): Promise<IndexedCARoots> {
    const to = { datacenter, timeoutMs: TOKEN_READ_TIMEOUT_MS, own }
    return this.call(CA_ROOTS_CALL, DCSpecificRequest.of({ Datacenter: datacenter }), to)
  }

  /** Returns whether a datacenter responds at all, even with an error, or only to other calls. */
  async isReachable(datacenter: string): Promise<boolean> {
    const body = encode(EmptyReadRequest, EmptyReadRequest.of())
    const ping = { datacenter, method: 'Status.Ping', body, timeoutMs: PING_TIMEOUT_MS, repeatable: true, own: true }
    try {
      await this.#router.forward(ping)
      return true
    } catch (error) {
      return netError.is(error, 'RPC_REMOTE') || isBusyTimeout(error)
    }
  }

  async call<A, R>(
    { name, args: shape, reply }: RpcMethodSchema<A, R>,
    args: A,
    { replyLimits, ...to }: RemoteCallOptions & Pick<ForwardedRpcRequest, 'own'>,
    signal?: AbortSignal,
  ): Promise<R> {
    const request = { ...(signal && { signal }), ...to, method: name, body: encode(shape, args) }
    return decode(reply, await this.#send(request), replyLimits)
  }

  /**
   * Forwards an operation on behalf of a client.
   *
   * @param args - the arguments, which must not contain a token that is local to this datacenter
   * @returns the encoded reply
   */
  forward<A extends object>(
    operation: ForwardableOperation<A>,
    args: A,
    datacenter: string,
    from: ForwardedCallOrigin,
  ): Promise<Buffer> {
    const { args: query, timeoutMs, blocks } = forwardedArgsAndTimeout(this.#waits, args)
    const there = operation.route?.with(query, datacenter) ?? { ...query, Datacenter: datacenter }
    const body = encode(operation.args, there)
    const { name: method, access } = operation
    const { signal, own, name: client } = from
    const request = { datacenter, method, body, timeoutMs, waitsWhileBusy: blocks, repeatable: access === 'read', own }
    const send = (end: AbortSignal | undefined) => this.#send({ ...request, ...(end && { signal: end }) })
    if (!blocks || own || !signal) return send(signal)
    const consistent = 'RequireConsistent' in args && args.RequireConsistent === true
    return this.#remoteWaits.call({ datacenter, method, body, consistent, client }, signal, send)
  }

  /** Sends a call to another datacenter and adds the hop prefix to a remote error. */
  async #send(request: ForwardedRpcRequest): Promise<Buffer> {
    try {
      return await this.#router.forward(request)
    } catch (error) {
      if (!netError.is(error, 'RPC_REMOTE')) throw error
      const text = HOP_PREFIX + errorMessageOf(error)
      throw endpointError(classifyRemoteError(text), { text }, error)
    }
  }
}
