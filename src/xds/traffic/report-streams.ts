/**
 * Authenticates and limits the gRPC streams on which Envoys report: the metrics service and the access log service. In
 * both, the first message identifies the proxy, and the server sends nothing until the stream ends.
 */
import { aclError } from '#acl'
import { type Clock, clientNetworkKey, createMinorGcTrigger, errorMessageOf, HanseError, type Metrics } from '#base'
import type { NodeService } from '#codec'
import { type AclPermissions, type RpcEndpoints, requireServiceWrite } from '#endpoints'
import { GATEWAY_TRAFFIC_EVENT } from '#federation'
import { GRPC_STATUS, type GrpcCall, GrpcError } from '#net'
import type { State } from '#state'
import type { StartQueue } from '../capacity/start-queue.ts'
import { MemoryBudget, type MemoryBudgetLimits } from '../delta/memory-budget.ts'
import { decodeEnvoyNode, type EnvoyNode, readBytesField } from '../delta/wire.ts'
import { TOKEN_METADATA_KEY } from '../login-metadata.ts'
import type { LoginTokenRenewer } from '../login-renewal.ts'
import { MAX_TRAFFIC_REPORT_BYTES } from './protocol.ts'

/** Memory limits for partially received messages. */
const BUDGET: MemoryBudgetLimits = {
  totalBytes: 16 * MAX_TRAFFIC_REPORT_BYTES,
  streamBytes: MAX_TRAFFIC_REPORT_BYTES,
  floorBytes: 0,
}
/**
 * How fast one stream may send. Each message is charged at least `floorBytes`, which limits a stream to 64 messages a
 * second.
 */
const RATE = { bytesPerMs: 1_024, burstBytes: 2 * MAX_TRAFFIC_REPORT_BYTES, floorBytes: 16_000 }
/**
 * A minor GC is triggered after this many bytes of reports. Otherwise V8 would wait until its young generation is full,
 * and let that generation grow to 100 MB.
 */
const COLLECT_AFTER_BYTES = 4 * 1024 * 1024

/** The proxy that sent a report, with its registration and permissions at the time of that report. */
export interface ReportingProxy {
  readonly node: string
  readonly service: NodeService
  /** The token's ACL permissions. They include `service:write` on the proxy's service, except for a mesh gateway. */
  readonly rights: AclPermissions
  readonly token: string
}

/** The dependencies of `TrafficReportServer`. */
export interface TrafficReportServerDependencies {
  /** This server's node name, which is the default if neither a proxy nor a client agent names a node. */
  readonly nodeName: string
  readonly endpoints: Pick<RpcEndpoints, 'permissionsOf'>
  readonly state: State
  readonly renewal: Pick<LoginTokenRenewer, 'withValidToken'>
  readonly clock: Clock
  readonly metrics: Metrics
  /** Called when a deferred stream loses reports. */
  readonly onLost: () => void
}

/** Handles one report message. If the handler throws, the report is treated as malformed and the stream is closed. */
export type TrafficReportHandler = (message: Buffer, proxy: ReportingProxy) => void

/** Returns the service that a proxy represents: a sidecar's destination service, or the gateway itself. */
export const serviceOfProxy = ({ Kind, Proxy: proxy, Service }: NodeService): string =>
  Kind === 'connect-proxy' ? proxy.DestinationServiceName : Service

/** Serves the report streams of one server. */
export class TrafficReportServer {
  readonly #dependencies: TrafficReportServerDependencies
  readonly #budget = new MemoryBudget(BUDGET)
  readonly #onHandled = createMinorGcTrigger(COLLECT_AFTER_BYTES)

  constructor(dependencies: TrafficReportServerDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Passes each message of a stream to `handle`, and responds when the stream is over.
   *
   * @param queue - may defer the stream once it is authenticated
   * @throws GrpcError
   */
  async *serve(call: GrpcCall, handle: TrafficReportHandler, queue?: StartQueue): AsyncGenerator<Buffer> {
    try {
      await this.#receive(await this.#dependencies.renewal.withValidToken(call), handle, queue)
    } catch (error) {
      // The client is gone, or the server is ending the call.
      if (call.signal.aborted) throw error
      const refusal = error instanceof GrpcError ? error : new GrpcError(statusOf(error), errorMessageOf(error), error)
      this.#dependencies.metrics.count('hanse.traffic.streams_refused')
      throw refusal
    }
    yield Buffer.alloc(0)
  }

  async #receive(call: GrpcCall, handle: TrafficReportHandler, queue?: StartQueue): Promise<void> {
    const rights = await this.#rightsOf(call)
    rights.need(rights.allows.serviceWriteAny() || reportsAsGateway(rights), 'service:write', 'any service')
    const deferral = queue?.deferReports(call)
    if (deferral?.staysUnread) await deferral.turn
    if (deferral && call.signal.aborted) this.#dependencies.onLost()
    const ended = Promise.withResolvers<never>()
    const account = this.#budget.open(
      rights.authenticated ? rights.accessor : clientNetworkKey(call.remote.address),
      ended.reject,
    )
    const onAbort = () => ended.reject(call.signal.reason)
    call.signal.throwIfAborted()
    call.signal.addEventListener('abort', onAbort, { once: true })
    call.onMessageLength?.((bytes) => {
      if (bytes > MAX_TRAFFIC_REPORT_BYTES)
        throw exhausted(`a report is above the limit of ${MAX_TRAFFIC_REPORT_BYTES} bytes`)
      account.hold(bytes)
    })
    const stream: Stream = {
      call,
      handle: this.#dependencies.onLost,
      allowance: RATE.burstBytes,
      lastMs: 0,
      release: () => account.hold(0),
    }
    const begin = () => {
      stream.handle = handle
      // A partial report holds budgeted memory while it waits for a window update, and on a busy server such reports
      // would exhaust the budget. Any earlier, the proxy's waiting xDS stream could fill the wider window too.
      call.widenWindow?.()
    }
    if (deferral && !deferral.staysUnread) void deferral.turn.then(begin)
    else begin()
    try {
      await Promise.race([ended.promise, call.forEachMessage?.((message) => this.#read(stream, message))])
    } finally {
      account.close()
      call.signal.removeEventListener('abort', onAbort)
    }
  }

  /**
   * Authorizes and handles one message. Runs synchronously unless the token must be fetched, so that the message can be
   * garbage-collected right away.
   */
  #read(stream: Stream, message: Buffer): boolean | Promise<boolean> {
    this.#limitRate(stream, message.length)
    // The token and the registration are checked for every message, because either may change.
    const rights = this.#rightsOf(stream.call)
    if (rights instanceof Promise) return rights.then((fetched) => this.#deliver(stream, message, fetched))
    return this.#deliver(stream, message, rights)
  }

  #deliver(stream: Stream, message: Buffer, rights: AclPermissions): true {
    const { call } = stream
    stream.release()
    stream.envoy ??= decoded(() => readIdentifier(message))
    const { id, nodeName } = stream.envoy
    if (id === '') throw new GrpcError(GRPC_STATUS.invalidArgument, 'the first report has no node ID')
    const node = nodeName || call.relay?.origin.Node || this.#dependencies.nodeName
    const service = this.#dependencies.state.readUntracked((tx) => tx.services.get(node, id))
    // Ignore reports from an unregistered proxy, but keep the stream open: an Envoy may start before it is registered.
    if (service !== undefined) {
      const proxy = authorize(stream, node, service, rights)
      decoded(() => stream.handle(message, proxy))
    }
    this.#onHandled(message.length)
    return true
  }

  #rightsOf(call: GrpcCall): AclPermissions | Promise<AclPermissions> {
    return this.#dependencies.endpoints.permissionsOf(call.metadata(TOKEN_METADATA_KEY), call.remote.address)
  }

  #limitRate(stream: Stream, bytes: number): void {
    const nowMs = this.#dependencies.clock.nowMs()
    const allowance = Math.min(RATE.burstBytes, stream.allowance + (nowMs - stream.lastMs) * RATE.bytesPerMs)
    stream.allowance = allowance - Math.max(bytes, RATE.floorBytes)
    stream.lastMs = nowMs
    if (stream.allowance < 0) throw exhausted('this proxy sends reports too fast')
  }
}

interface Stream {
  readonly call: GrpcCall
  handle: TrafficReportHandler
  /** Returns a message's bytes to the memory budget. @throws GrpcError if the stream has ended */
  readonly release: () => void
  envoy?: Pick<EnvoyNode, 'id' | 'nodeName'>
  /** The sender of the latest authorized report. */
  proxy?: ReportingProxy
  /** The bytes left in the stream's rate limit token bucket, as of `lastMs`. */
  allowance: number
  lastMs: number
}

/** Reads the proxy's names from a stream's first message. */
function readIdentifier(message: Buffer): Pick<EnvoyNode, 'id' | 'nodeName'> {
  const { id, nodeName } = decodeEnvoyNode(readBytesField(readBytesField(message, 1), 1))
  return { id, nodeName }
}

/**
 * Whether the token may report mesh gateway traffic. This uses an event permission, because a mesh gateway in
 * Kubernetes has no `service:write`: the controller registers the gateway.
 */
const reportsAsGateway = ({ allows }: AclPermissions): boolean => allows.eventWrite(GATEWAY_TRAFFIC_EVENT)

/** Checks that the token may send reports for this proxy. @throws PERMISSION_DENIED, GrpcError */
function requireReporter(rights: AclPermissions, service: NodeService): void {
  if (service.Kind === 'mesh-gateway' && reportsAsGateway(rights)) return
  requireServiceWrite(rights, serviceOfProxy(service))
  if (service.Kind === '')
    throw new GrpcError(GRPC_STATUS.invalidArgument, 'the Envoy node ID refers to a service that is not a proxy')
}

/** Registrations and permissions are immutable, so the same two need no second check. */
function authorize(stream: Stream, node: string, service: NodeService, rights: AclPermissions): ReportingProxy {
  if (stream.proxy?.service === service && stream.proxy.rights === rights) return stream.proxy
  requireReporter(rights, service)
  stream.proxy = { node, service, rights, token: stream.call.metadata(TOKEN_METADATA_KEY) }
  return stream.proxy
}

const exhausted = (text: string) => new GrpcError(GRPC_STATUS.resourceExhausted, text)

function decoded<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof GrpcError) throw error
    throw new GrpcError(GRPC_STATUS.invalidArgument, `failed to decode the report: ${errorMessageOf(error)}`, error)
  }
}

function statusOf(error: unknown) {
  if (aclError.is(error, 'ACL_NOT_FOUND')) return GRPC_STATUS.unauthenticated
  return error instanceof HanseError && error.status === 403 ? GRPC_STATUS.permissionDenied : GRPC_STATUS.internal
}
