/**
 * Sends a client agent's calls, restores the servers' errors, and tracks whether the servers respond.
 *
 * Consul servers and earlier releases reject the extended method names of agent-protocol.ts without running the call.
 * The link then repeats the call with the plain name, and classifies errors by their text.
 */
import { aclError } from '#acl'
import { type Clock, HanseError, isUnknownRpcMethod, MINUTE_MS } from '#base'
import { decode, encode } from '#codec'
import { isLocalLimitError, netError } from '#net'
import { classifyRemoteError } from '../addressing.ts'
import { endpointError, isOutdatedServerError, isTokenNotFreshError } from '../errors.ts'
import type { RpcMethodSchema } from '../operation.ts'
import { AGENT_METHOD_SUFFIX, decodeDetailedError } from './agent-protocol.ts'
import type { ServerCall, ServerTransport } from './server-transport.ts'

/** How long plain names are used after a rejection. Consul logs every unknown method as an error. */
const PLAIN_METHODS_MS = 5 * MINUTE_MS
/** Timeout of the small calls that a request waits for: settings and tokens. */
const LOOKUP_TIMEOUT_MS = 5_000
const TOO_MANY_REQUESTS = 429

/** Whether an error says nothing about the requested data, which may therefore still be as last seen. */
export function isTransientError(error: unknown): boolean {
  if (!(error instanceof HanseError)) return true
  return (error.status >= 500 || error.status === TOO_MANY_REQUESTS) && !netError.is(error, 'NO_PATH_TO_DATACENTER')
}

function errorFromText(text: string): HanseError {
  if (text.endsWith('No path to datacenter')) return netError('NO_PATH_TO_DATACENTER', { datacenter: '' })
  if (text.endsWith('ACL support disabled')) return aclError('ACL_DISABLED', {})
  return endpointError(classifyRemoteError(text), { text })
}

export class ServerLink {
  readonly #transport: ServerTransport
  readonly #clock: Clock
  readonly #unanswered = new WeakSet<object>()
  readonly #onContact = new Set<() => void>()
  #plainUntilMs = Number.NEGATIVE_INFINITY
  #isDown = false

  constructor(transport: ServerTransport, clock: Clock) {
    this.#transport = transport
    this.#clock = clock
  }

  /** Whether the last call found no server. */
  get isDown(): boolean {
    return this.#isDown
  }

  /** Whether the servers are known to lack Hanse's methods for client agents. */
  get isPlain(): boolean {
    return this.#clock.nowMs() < this.#plainUntilMs
  }

  /** Whether a call failed because no server with the store responded, and not by cancellation, a limit or a server's error. */
  foundNoServer(error: unknown): boolean {
    return error instanceof Error && this.#unanswered.has(error)
  }

  /** Forgets what is known about the servers. */
  reset(): void {
    this.#plainUntilMs = Number.NEGATIVE_INFINITY
    this.#markUp()
  }

  /** Calls back when an outage may have ended. @returns a function that cancels the subscription */
  onContact(callback: () => void): () => void {
    this.#onContact.add(callback)
    return () => void this.#onContact.delete(callback)
  }

  /** Makes a small read-only call. @param own - whether it may use the capacity that is reserved for the agent */
  async lookup<A, R>({ name, args: shape, reply }: RpcMethodSchema<A, R>, args: A, own: boolean): Promise<R> {
    const body = encode(shape, args)
    return decode(reply, await this.send({ method: name, body, timeoutMs: LOOKUP_TIMEOUT_MS, repeatable: true, own }))
  }

  /** @returns the encoded reply. @throws the server's or the transport's error */
  async send(call: ServerCall): Promise<Buffer> {
    const isPlain = this.isPlain
    const method = isPlain ? call.method : call.method + AGENT_METHOD_SUFFIX
    try {
      const reply = await this.#transport.call({ ...call, method })
      this.#markUp()
      return reply
    } catch (error) {
      if (!netError.is(error, 'RPC_REMOTE')) throw this.#noted(error, call)
      const text = error.message
      if (isOutdatedServerError(error)) throw this.#noted(decodeDetailedError(text) ?? errorFromText(text), call)
      this.#markUp()
      if (isTokenNotFreshError(error)) {
        const notFresh = endpointError('TOKEN_NOT_FRESH', {})
        this.#unanswered.add(notFresh)
        throw notFresh
      }
      if (isPlain) throw errorFromText(text)
      if (!isUnknownRpcMethod(error) || !text.endsWith(method)) throw decodeDetailedError(text) ?? errorFromText(text)
      this.#plainUntilMs = this.#clock.nowMs() + PLAIN_METHODS_MS
      return this.send(call)
    }
  }

  #noted(error: unknown, { signal }: ServerCall): unknown {
    const isRejectedHere = isLocalLimitError(error) || (error instanceof HanseError && error.status < 500)
    if (signal?.aborted || isRejectedHere || !(error instanceof Error)) return error
    this.#isDown = true
    this.#unanswered.add(error)
    return error
  }

  #markUp(): void {
    if (!this.#isDown) return
    this.#isDown = false
    for (const callback of [...this.#onContact]) callback()
  }
}
