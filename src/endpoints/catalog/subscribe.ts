/**
 * The gRPC Subscribe stream: health events for one service, consumed by the servers of other datacenters and their
 * proxies.
 *
 * The stream sends every instance, an end-of-snapshot event, and then each change. It runs Health.ServiceNodes as a
 * blocking query and diffs consecutive results, so ACLs, routing and blocking work as for any read. No history is
 * retained: a subscriber that resumes from an index gets a new snapshot. When the token's permissions change or the
 * token expires, the stream is aborted and the subscriber resubscribes with its new permissions.
 *
 * Source: docs/protocol/rpc.md §12.
 */

import { type ErrorCode, errorCodeOf, errorMessageOf, HanseError } from '#base'
import type { cacheError } from '#cache'
import {
  type CheckServiceNode,
  type codecError,
  EventBatch,
  encodeCheckServiceNode,
  encodeSubscribeEvent,
  type IndexedCheckServiceNodes,
  SERVICE_HEALTH_UPDATE_OP,
  ServiceSpecificRequest,
  SUBSCRIPTION_TOPIC,
  SUBSCRIPTION_TOPIC_NAMES,
  SubscribeRequest,
} from '#codec'
import { GRPC_STATUS, type GrpcCall, GrpcError, type GrpcStatus, type netError } from '#net'
import type { RpcEndpoints } from '../endpoints.ts'
import type { endpointError } from '../errors.ts'
import { serviceNodes } from './health.ts'

export const GRPC_SUBSCRIBE_PATH = '/subscribe.StateChangeSubscription/Subscribe'

/**
 * Maximum duration of one blocking query. If a stream's token is stored only in another datacenter and is revoked
 * there, the stream can stay open this long, but receives no further changes.
 */
const RECHECK_NS = 60_000_000_000
/** Maximum size of the events in one message. Clients accept 4 MiB. */
export const MAX_EVENT_BATCH_BYTES = 1024 * 1024

/**
 * Serves a gRPC Subscribe call from a server in another datacenter.
 *
 * @param admit - see `RpcCallerContext`; called before each query
 * @throws GrpcError
 */
export async function* serveSubscription(
  endpoints: RpcEndpoints,
  call: GrpcCall,
  admit = () => {},
): AsyncGenerator<Buffer> {
  if (call.path !== GRPC_SUBSCRIBE_PATH) throw new GrpcError(GRPC_STATUS.unimplemented, `unknown method ${call.path}`)
  try {
    yield* subscription(endpoints, SubscribeRequest.decode(call.message), call, admit)
  } catch (error) {
    throw error instanceof GrpcError ? error : new GrpcError(statusOf(error), errorMessageOf(error), error)
  }
}

const STATUS_OF_CODE: ReadonlyMap<string, GrpcStatus> = new Map<
  ErrorCode<typeof codecError | typeof netError | typeof cacheError | typeof endpointError>,
  GrpcStatus
>([
  ['PROTOBUF_TRUNCATED', GRPC_STATUS.invalidArgument],
  ['PROTOBUF_INVALID', GRPC_STATUS.invalidArgument],
  ['INVALID_REQUEST', GRPC_STATUS.invalidArgument],
  ['NO_PATH_TO_DATACENTER', GRPC_STATUS.notFound],
  ['REMOTE_DC_UNREACHABLE', GRPC_STATUS.unavailable],
  ['SERVER_OUTDATED', GRPC_STATUS.unavailable],
  ['TOO_MANY_WAITERS', GRPC_STATUS.resourceExhausted],
  ['REQUEST_CANCELLED', GRPC_STATUS.cancelled],
])

/** Returns whether the error is an ACL denial, from this datacenter or from the target datacenter. */
function isPermissionDenied(error: unknown): boolean {
  return error instanceof HanseError && error.status === 403
}

function statusOf(error: unknown): GrpcStatus {
  if (isPermissionDenied(error)) return GRPC_STATUS.permissionDenied
  return STATUS_OF_CODE.get(errorCodeOf(error) ?? '') ?? GRPC_STATUS.internal
}

async function* subscription(
  endpoints: RpcEndpoints,
  request: SubscribeRequest,
  { signal, remote }: GrpcCall,
  admit: () => void,
): AsyncGenerator<Buffer> {
  admit()
  const caller = { signal, remoteAddress: remote.address }
  const args = readArgs(request)
  const rightsKey = await localPermissionsKey(endpoints, args)
  let result = await endpoints.call(serviceNodes, args, caller)
  if (request.Index > 0) yield encodeSubscribeEvent({ Index: result.Index, NewSnapshotToFollow: true })
  let known = instancesOf(result)
  for (const instance of known.values()) yield eventOf(result.Index, SERVICE_HEALTH_UPDATE_OP.register, instance)
  yield encodeSubscribeEvent({ Index: result.Index, EndOfSnapshot: true })

  while (!signal.aborted) {
    admit()
    const blockingArgs = { ...args, MinQueryIndex: result.Index, MaxQueryTime: RECHECK_NS }
    const next = await withUnchangedPermissions(rightsKey, endpoints, args, () =>
      nextResult(endpoints, blockingArgs, caller),
    )
    if (next === undefined) continue
    const now = instancesOf(next)
    yield* updates(result.Index, next.Index, changes(next.Index, known, now))
    result = next
    known = now
  }
}

/**
 * Blocks for the next query result. Returns undefined if the token's permissions may have changed before the result
 * arrived.
 */
async function nextResult(
  endpoints: RpcEndpoints,
  args: ServiceSpecificRequest,
  { signal, remoteAddress }: { readonly signal: AbortSignal; readonly remoteAddress: string },
): Promise<IndexedCheckServiceNodes | undefined> {
  const wait = new AbortController()
  const end = () => wait.abort(signal.reason)
  signal.addEventListener('abort', end, { once: true })
  let stale = false
  const unwatch = endpoints.onPermissionsChange(args.Token, () => {
    stale = true
    wait.abort()
  })
  try {
    return await endpoints.call(serviceNodes, args, { signal: wait.signal, remoteAddress })
  } catch (error) {
    if (stale && !signal.aborted) return undefined
    throw error
  } finally {
    unwatch()
    signal.removeEventListener('abort', end)
  }
}

/** Returns the result of `query`. @throws GrpcError `aborted` if the token's permissions changed in the meantime */
async function withUnchangedPermissions<T>(
  key: string,
  endpoints: RpcEndpoints,
  args: ServiceSpecificRequest,
  query: () => Promise<T>,
): Promise<T> {
  const changed = (cause?: unknown) =>
    new GrpcError(GRPC_STATUS.aborted, 'Subscription closed: the permissions of its token have changed', cause)
  try {
    const given = await query()
    if ((await localPermissionsKey(endpoints, args)) === key) return given
  } catch (error) {
    throw isPermissionDenied(error) ? changed(error) : error
  }
  throw changed()
}

/**
 * Returns a key that identifies the token's permissions. If the request targets another datacenter, the key is a
 * constant, because the target datacenter enforces the ACLs.
 */
async function localPermissionsKey(
  endpoints: RpcEndpoints,
  { Datacenter, Token }: ServiceSpecificRequest,
): Promise<string> {
  return Datacenter === '' || Datacenter === endpoints.datacenter ? (await endpoints.permissionsOf(Token)).key : ''
}

/** Converts a subscribe request to Health.ServiceNodes arguments. @throws GrpcError */
function readArgs(request: SubscribeRequest): ServiceSpecificRequest {
  const { Topic, Token, Datacenter, WildcardSubject } = request
  const reject = (status: GrpcStatus, text: string) => new GrpcError(status, `Cannot subscribe to ${text}`)
  const topic = SUBSCRIPTION_TOPIC_NAMES[Topic] ?? 'unknown'
  if (Topic !== SUBSCRIPTION_TOPIC.serviceHealth && Topic !== SUBSCRIPTION_TOPIC.serviceHealthConnect) {
    const status = Topic === 0 ? GRPC_STATUS.invalidArgument : GRPC_STATUS.unimplemented
    throw reject(status, `topic ${Topic} (${topic}): only ServiceHealth (1) and ServiceHealthConnect (2) are supported`)
  }
  const { Key, Namespace, Partition, PeerName } = request.NamedSubject ?? request
  if (WildcardSubject || Key === '') {
    throw reject(GRPC_STATUS.invalidArgument, `topic ${topic}: a single service name is required`)
  }
  for (const [kind, name] of Object.entries({ namespace: Namespace, partition: Partition })) {
    if (name !== '' && name !== 'default') {
      throw reject(GRPC_STATUS.invalidArgument, `${kind} "${name}": only "default" is supported`)
    }
  }
  const Connect = Topic === SUBSCRIPTION_TOPIC.serviceHealthConnect
  return ServiceSpecificRequest.of({ Datacenter, ServiceName: Key, Connect, PeerName, Token })
}

/** Indexes instances by node and service ID. */
function instancesOf({ Nodes }: IndexedCheckServiceNodes): ReadonlyMap<string, CheckServiceNode> {
  const named = (Nodes ?? []).map((each) => [`${each.Node?.Node}/${each.Service?.ID}`, each] as const)
  return new Map(named)
}

/** Memoized encodings, shared by all subscribers. This is safe because instances are immutable. */
const encodings = new WeakMap<CheckServiceNode, Buffer>()

function bytesOf(instance: CheckServiceNode): Buffer {
  const known = encodings.get(instance)
  if (known !== undefined) return known
  const made = encodeCheckServiceNode(instance)
  encodings.set(instance, made)
  return made
}

type Instances = ReadonlyMap<string, CheckServiceNode>

/** Diffs two results: deregistrations first, then new and changed instances. */
function* changes(index: number, before: Instances, after: Instances): Generator<Buffer> {
  for (const [name, instance] of before) {
    if (!after.has(name)) yield eventOf(index, SERVICE_HEALTH_UPDATE_OP.deregister, instance)
  }
  for (const [name, instance] of after) {
    const known = before.get(name)
    if (known === instance || (known && bytesOf(known).equals(bytesOf(instance)))) continue
    yield eventOf(index, SERVICE_HEALTH_UPDATE_OP.register, instance)
  }
}

function eventOf(Index: number, Op: number, instance: CheckServiceNode): Buffer {
  return encodeSubscribeEvent({ Index, ServiceHealth: { Op, CheckServiceNode: bytesOf(instance) } })
}

/**
 * Emits a single event by itself and several events as a batch. An oversized batch is split into several messages, and
 * only the last message carries the new index. A client that has seen the new index has therefore received every event.
 */
function* updates(before: number, index: number, events: Iterable<Buffer>): Generator<Buffer> {
  let batch: Buffer[] = []
  let bytes = 0
  for (const event of events) {
    if (bytes + event.length > MAX_EVENT_BATCH_BYTES && batch.length > 0) {
      yield batchOf(before, batch)
      batch = []
      bytes = 0
    }
    batch.push(event)
    bytes += event.length
  }
  const [first] = batch
  if (first !== undefined) yield batch.length === 1 ? first : batchOf(index, batch)
}

function batchOf(Index: number, events: readonly Buffer[]): Buffer {
  return encodeSubscribeEvent({ Index, EventBatch: EventBatch.encode({ Events: events }) })
}
