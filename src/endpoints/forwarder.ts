/**
 * Calls that another datacenter does: sent there as bytes, with the text of its errors kept.
 *
 * Source: docs/protocol/rpc.md §6 to §9.
 */

import { type Metrics, messageOf } from '#base'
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
import { netError } from '#net'
import { remoteCode } from './addressing.ts'
import { endpointError } from './errors.ts'
import { DEFAULT_STALENESS_MS } from './freshness.ts'
import type { DatacenterField, WireCall } from './operation.ts'
import type { ForwardRequest, Ports, Router } from './ports.ts'
import { RemoteWaits } from './remote-waits.ts'
import { forwardedWait, type Waits } from './waits.ts'

/** Added to the error of another datacenter, once per hop. */
const HOP_PREFIX = 'rpc error making call: '

/** What the primary is asked about a token that is not here. */
const TOKEN_READ: WireCall<ACLTokenGetRequest, ACLTokenResponse> = {
  name: 'ACL.TokenRead',
  args: ACLTokenGetRequest,
  reply: ACLTokenResponse,
}
const ROOTS: WireCall<DCSpecificRequest, IndexedCARoots> = {
  name: 'ConnectCA.Roots',
  args: DCSpecificRequest,
  reply: IndexedCARoots,
}
const TOKEN_READ_TIMEOUT_MS = 10_000
const PING_TIMEOUT_MS = 5_000
const NS_PER_MS = 1e6

/** The parts of an operation that are needed to send a call to another datacenter. */
export interface Forwarded<A> {
  readonly name: string
  readonly access: string
  readonly args: Struct<A>
  readonly route?: DatacenterField<A>
  checkSent?(args: A, datacenter: string, ports: Ports): void
}

/** For whom a call is sent, and until when. */
export interface Asker {
  /** By which places for waits are shared fairly. */
  readonly name: string
  /** Whether this server asks for itself. */
  readonly own: boolean
  readonly signal: AbortSignal | undefined
}

export class Forwarder {
  readonly #router: Router
  readonly #waits: Waits
  readonly #remoteWaits: RemoteWaits

  constructor(router: Router, waits: Waits, metrics: Metrics) {
    this.#router = router
    this.#waits = waits
    this.#remoteWaits = new RemoteWaits(metrics)
  }

  /**
   * Asks the primary about a token that is not here. Its store has to confirm the answer: a server that is cut off from there
   * would know tokens that are revoked.
   *
   * @param wasGood - whether the token was good a moment ago. Then any server that still hears of changes may confirm it, so that
   *   its bearer does not wait for a store that does not answer; and the call is this server's own, so that no crowd of clients keeps
   *   it from hearing that the token was revoked
   */
  async askAboutToken(secret: string, datacenter: string, wasGood: boolean): Promise<ACLTokenResponse> {
    const ask = (how: Pick<QueryOptions, 'AllowStale'> | Pick<QueryOptions, 'RequireConsistent'>) => {
      const asked = { Datacenter: datacenter, TokenID: secret, TokenIDType: 'secret', Expanded: true, ...how }
      return this.ask(TOKEN_READ, ACLTokenGetRequest.of(asked), {
        datacenter,
        timeoutMs: TOKEN_READ_TIMEOUT_MS,
        own: wasGood,
      })
    }
    if (wasGood) {
      const reply = await ask({ AllowStale: true }).catch((error: unknown) => {
        if (!endpointError.is(error, 'REMOTE_REFUSED')) throw error
      })
      const isCurrent = reply?.KnownLeader === true && reply.LastContact <= DEFAULT_STALENESS_MS * NS_PER_MS
      if (reply && reply.Token !== null) {
        if (isCurrent) return reply
        throw endpointError('NO_CLUSTER_LEADER', {})
      }
    }
    return ask({ RequireConsistent: true })
  }

  /** Asks a datacenter for its roots, by which a primary is known. */
  askRoots(datacenter: string, own: boolean): Promise<IndexedCARoots> {
    const to = { datacenter, timeoutMs: TOKEN_READ_TIMEOUT_MS, own }
    return this.ask(ROOTS, DCSpecificRequest.of({ Datacenter: datacenter }), to)
  }

  /** Whether a datacenter answers anything at all. */
  async answers(datacenter: string): Promise<boolean> {
    const body = encode(EmptyReadRequest, EmptyReadRequest.of())
    const ping = { datacenter, method: 'Status.Ping', body, timeoutMs: PING_TIMEOUT_MS, repeatable: true, own: true }
    try {
      await this.#router.forward(ping)
      return true
    } catch (error) {
      return netError.is(error, 'RPC_REMOTE')
    }
  }

  async ask<A, R>(
    { name, args: shape, reply }: WireCall<A, R>,
    args: A,
    to: Pick<ForwardRequest, 'datacenter' | 'timeoutMs' | 'own'>,
    signal?: AbortSignal,
  ): Promise<R> {
    const request = { ...to, method: name, body: encode(shape, args), ...(signal && { signal }) }
    return decode(reply, await this.#send(request))
  }

  /**
   * Sends an operation as the caller asked for it.
   *
   * @param args - with the token that may leave this datacenter
   * @returns the encoded reply
   */
  forward<A extends object>(operation: Forwarded<A>, args: A, datacenter: string, from: Asker): Promise<Buffer> {
    const { args: asked, timeoutMs, blocks } = forwardedWait(this.#waits, args)
    const there = operation.route?.with(asked, datacenter) ?? { ...asked, Datacenter: datacenter }
    const body = encode(operation.args, there)
    const { name: method, access } = operation
    const { signal, own, name: asker } = from
    const request = { datacenter, method, body, timeoutMs, repeatable: access === 'read', own }
    const send = (end: AbortSignal | undefined) => this.#send({ ...request, ...(end && { signal: end }) })
    if (!blocks || own || !signal) return send(signal)
    const consistent = 'RequireConsistent' in args && args.RequireConsistent === true
    return this.#remoteWaits.ask({ datacenter, method, body, consistent, asker }, signal, send)
  }

  /** Sends a call to another datacenter; the text of its error gets the prefix of a hop. */
  async #send(request: ForwardRequest): Promise<Buffer> {
    try {
      return await this.#router.forward(request)
    } catch (error) {
      if (!netError.is(error, 'RPC_REMOTE')) throw error
      const text = HOP_PREFIX + messageOf(error)
      throw endpointError(remoteCode(text), { text }, error)
    }
  }
}
