/**
 * Relays Envoy's streams. Bytes are piped in both directions, so HTTP/2 flow control reaches from Envoy to the server.
 *
 * A delta xDS stream has state on both ends, so it ends with its server's call. Envoy then keeps its configuration and
 * reconnects. The new stream waits here until a server responds, because Envoy would back off for up to 30 seconds.
 */
import type { Duplex } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import { type Clock, errorMessageOf, type Logger, type Metrics, type Random, RetryLoop, type RetryPolicy } from '#base'
import {
  GRPC_PREFIX_BYTES,
  GRPC_STATUS,
  type GrpcCall,
  type GrpcClientCall,
  GrpcError,
  netError,
  RateLimitedLog,
  readChunk,
  TOKEN_METADATA_KEY,
} from '#net'
import { reportStopping } from './built-in-proxies.ts'
import { peekNamedProxy } from './envoy-identity.ts'
import type { LocalProxies } from './local-proxies.ts'
import type { ServerConnections } from './server-connections.ts'

const RETRY: RetryPolicy = { name: 'xds_relay', minMs: 250, maxMs: 2_000 }

interface Dependencies {
  readonly proxies: LocalProxies
  readonly configs: ServerConnections
  readonly reports: ServerConnections
  readonly clock: Clock
  readonly random: Random
  readonly metrics: Metrics
  readonly log: Logger
}

const isDenial = (error: unknown): boolean =>
  error instanceof GrpcError &&
  (error.status === GRPC_STATUS.permissionDenied || error.status === GRPC_STATUS.unauthenticated)

export class EnvoyStreams {
  readonly #dependencies: Dependencies
  readonly #log: RateLimitedLog
  #open = 0

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
    this.#log = new RateLimitedLog(dependencies.log, dependencies.clock)
  }

  /** Relays a stream of metrics or access logs. Envoy opens another one with its next report. @throws GrpcError */
  async relayReports(call: GrpcCall, envoy: Duplex): Promise<void> {
    const { proxies, reports } = this.#dependencies
    const metadata = proxies.metadata(call.metadata(TOKEN_METADATA_KEY))
    await pipeCall(envoy, await reports.call(call.path, metadata, call.signal), call.signal)
  }

  /** Relays an xDS stream. @throws GrpcError */
  async relayXds(call: GrpcCall, envoy: Duplex): Promise<void> {
    const { proxies } = this.#dependencies
    const token = call.metadata(TOKEN_METADATA_KEY)
    const { id, node } = await peekNamedProxy(envoy, call.signal)
    if (!proxies.isOwnNode(node)) return this.#pipeXds(id, call, envoy, proxies.metadata(token), () => {})
    if (!proxies.has(id)) this.#log.warn('unregistered', 'an Envoy waits for its proxy to be registered', { proxy: id })
    await proxies.untilRegistered(id, call.signal)
    const metadata = proxies.envoyMetadata(token, id)
    const changed = new AbortController()
    const unwatch = proxies.onChange(() => {
      // The stream of a deregistered proxy stays open, which shows the server for how long that Envoy still runs.
      if (!proxies.has(id) || isDeepStrictEqual(proxies.envoyMetadata(token, id), metadata)) return
      changed.abort(new GrpcError(GRPC_STATUS.unavailable, 'the registration of this proxy has changed'))
    })
    const signal = AbortSignal.any([call.signal, changed.signal])
    const attendance = proxies.attend(id, token)
    let isDenied = false
    let isAccepted = false
    const onAccepted = () => {
      isAccepted = true
      attendance.accepted()
    }
    try {
      await this.#pipeXds(id, { path: call.path, signal }, envoy, metadata, onAccepted)
    } catch (error) {
      isDenied = isDenial(error)
      throw error
    } finally {
      unwatch()
      attendance.end(isDenied)
      if (isAccepted && call.isLocal && netError.is(call.signal.reason, 'RPC_CLIENT_GONE'))
        await this.#reportExit(id, token)
    }
  }

  /** A server cannot see whether Envoy or this agent has closed a stream. */
  async #reportExit(proxy: string, token: string): Promise<void> {
    const { configs, proxies, log } = this.#dependencies
    await reportStopping(configs, proxies.metadata(token, proxy)).catch((error: unknown) =>
      log.debug('failed to report that an Envoy has exited', { proxy, error: errorMessageOf(error) }),
    )
  }

  async #pipeXds(
    proxy: string,
    { path, signal }: Pick<GrpcCall, 'path' | 'signal'>,
    envoy: Duplex,
    metadata: Readonly<Record<string, string>>,
    onAccepted: () => void,
  ): Promise<void> {
    const { configs, metrics } = this.#dependencies
    const server = await new RetryLoop(RETRY, this.#dependencies).untilSuccess(
      signal,
      () => configs.call(path, metadata, signal),
      ({ level, reason }) => {
        if (level === 'warn') this.#log.warn('waiting', 'an Envoy waits for a server', { proxy, error: reason })
      },
    )
    metrics.gauge('hanse.relay.xds_streams', ++this.#open)
    try {
      await pipeCall(envoy, server, signal, onAccepted)
    } catch (error) {
      if (error instanceof GrpcError && !signal.aborted)
        this.#log.warn(String(error.status), 'a relayed xDS stream failed', { proxy, error: error.message })
      throw error
    } finally {
      metrics.gauge('hanse.relay.xds_streams', --this.#open)
    }
  }
}

/**
 * Pipes a call until it ends.
 *
 * @param onAccepted - if set, the response starts with an empty message that is meant for the agent
 * @throws the server's status, or the signal's reason
 */
async function pipeCall(envoy: Duplex, server: GrpcClientCall, signal: AbortSignal, onAccepted?: () => void) {
  const { stream } = server
  const detach = () => {
    envoy.unpipe(stream)
    stream.unpipe(envoy).resume()
  }
  signal.addEventListener('abort', detach, { once: true })
  try {
    envoy.pipe(stream)
    if (onAccepted && (await readChunk(stream, signal, GRPC_PREFIX_BYTES))) onAccepted()
    if (signal.aborted) detach()
    else stream.pipe(envoy, { end: false })
    const error = await server.ended
    signal.throwIfAborted()
    if (error) throw error
  } finally {
    signal.removeEventListener('abort', detach)
    detach()
  }
}
