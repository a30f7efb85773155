/**
 * The delta xDS stream handler: admits one Envoy, and serves it until it disconnects. The first request identifies the
 * proxy.
 */
import { aclError } from '#acl'
import { clientNetworkKey, errorMessageOf, HanseError } from '#base'
import type { RelayOrigin } from '#codec'
import { GRPC_STATUS, type GrpcCall, GrpcError } from '#net'
import type { RegisteredProxyRef } from '#proxy-watch'
import { TOKEN_METADATA_KEY } from '../login-metadata.ts'
import { decodeOrReject, decodeRequest } from './decode-request.ts'
import { DeltaSession } from './delta-session.ts'
import { type DeltaXdsDependencies, sharedOf } from './dependencies.ts'
import { takeEnvoyNode } from './first-request.ts'
import { StreamMemoryTracker } from './memory-budget.ts'
import type { ReferenceTables } from './reference-tables.ts'
import { type DecodedDeltaRequest, decodeEnvoyNode, type EnvoyNode, encodeDeltaResponse } from './wire.ts'

/** The abort reason of a stream that closes normally. */
const CLOSED_NORMALLY = 'over'

/** Queues a stream, and ranks it once it has named its proxy. @returns Envoy's node, if it was taken from the request */
async function waitToStart(
  dependencies: DeltaXdsDependencies,
  call: GrpcCall,
  client: string,
  signal: AbortSignal,
): Promise<EnvoyNode | undefined> {
  const { admission, proxyConfigs } = dependencies
  if (!admission) return undefined
  const identify = async () => {
    const head = call.stream && (await takeEnvoyNode(call.stream, signal))
    if (!head) return undefined
    const name = nameOf(head.node, call.relay?.origin)
    const inputs = await proxyConfigs.watchWaiting(name, call.metadata(TOKEN_METADATA_KEY), head.hasResources)
    if (inputs) admission.starts.rank(call, inputs, !head.hasResources)
    return head.node
  }
  const turn = admission.starts.wait(call, client, () => sharedOf(dependencies).budgets.authenticated.isCrowded)
  return (await unlessAborted(Promise.all([identify(), turn]), signal))?.[0]
}

/** Serves one delta xDS stream. @throws GrpcError */
export async function* serveDeltaXds(dependencies: DeltaXdsDependencies, call: GrpcCall): AsyncGenerator<Buffer> {
  const ended = new AbortController()
  const end = (reason: unknown) => ended.abort(reason ?? CLOSED_NORMALLY)
  const onGone = () => end(call.signal.reason instanceof GrpcError ? call.signal.reason : CLOSED_NORMALLY)
  call.signal.addEventListener('abort', onGone, { once: true })
  // The call may have been cancelled while this module was loading.
  if (call.signal.aborted) onGone()
  const requests = call.messages[Symbol.asyncIterator]()
  let session: DeltaSession | undefined
  let memory: StreamMemoryTracker | undefined
  let failure: unknown
  const { signal } = ended
  try {
    const writer = await dependencies.proxyConfigs.writerOf(call.metadata(TOKEN_METADATA_KEY))
    const client = writer || clientNetworkKey(call.remote.address)
    // Other clients have a small memory budget of their own, and must not be able to occupy the slots.
    const node = writer === undefined ? undefined : await waitToStart(dependencies, call, client, signal)
    memory = new StreamMemoryTracker(sharedOf(dependencies).budgets, client, writer === undefined, end)
    call.onMessageLength?.((bytes) => memory?.onIncoming(bytes))
    if (!signal.aborted) session = await openSession(dependencies, call, { requests, node }, memory, signal)
    if (session) {
      void session.watchConfig(call, signal).catch(end)
      void session.listen(call, requests).then(() => end(undefined), end)
      signal.addEventListener('abort', () => session?.wake(), { once: true })
      while (!signal.aborted) {
        if (!call.sendParts) yield* (await session.next(signal)).map(encodeDeltaResponse)
        else if (!(await session.sendNext(call.sendParts, signal))) end(undefined)
      }
    }
    if (ended.signal.reason instanceof Error) throw ended.signal.reason
  } catch (error) {
    failure = error
    throw error instanceof GrpcError ? error : new GrpcError(statusOf(error), errorMessageOf(error), error)
  } finally {
    end(undefined)
    call.signal.removeEventListener('abort', onGone)
    // A relayed stream also closes when its agent stops, so that agent reports an exit itself.
    session?.end(failure, failure === undefined && call.isLocal && !call.relay)
    memory?.close()
    dependencies.admission?.end(call)
  }
}

/**
 * Reads the first request, which identifies the proxy. This is a separate function so that the request, about 50 KB in
 * size, is not retained by a long-lived stack frame.
 */
async function openSession(
  dependencies: DeltaXdsDependencies,
  call: GrpcCall,
  { requests, node: taken }: { readonly requests: AsyncIterator<Buffer>; readonly node: EnvoyNode | undefined },
  memory: StreamMemoryTracker,
  signal: AbortSignal,
): Promise<DeltaSession | undefined> {
  const first = await unlessAborted(nextRequest(requests, sharedOf(dependencies).references), signal)
  if (!first) return undefined
  const node = taken ?? decodeOrReject(() => decodeEnvoyNode(first.node ?? new Uint8Array()))
  if (node.id === '') throw new GrpcError(GRPC_STATUS.invalidArgument, 'the first xDS request has no node ID')
  const session = new DeltaSession(dependencies, node, nameOf(node, call.relay?.origin), memory)
  try {
    session.handleRequest(first)
  } catch (error) {
    session.end(error)
    throw error
  }
  return session
}

/** Returns undefined if the stream closes first. */
function unlessAborted<T>(request: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  const { promise, resolve, reject } = Promise.withResolvers<T | undefined>()
  const onEnd = () => resolve(undefined)
  if (signal.aborted) onEnd()
  signal.addEventListener('abort', onEnd, { once: true })
  request.then(resolve, reject)
  return promise.finally(() => signal.removeEventListener('abort', onEnd))
}

/**
 * Identifies the proxy from Envoy's `node` message. If the proxy is not registered with this server's agent, the
 * message includes the proxy's catalog node name, or a client agent relays the stream and names the proxy itself.
 */
function nameOf({ id, nodeName }: EnvoyNode, origin: RelayOrigin | undefined): RegisteredProxyRef {
  if (origin?.ProxyID) return { id: origin.ProxyID, node: origin.Node, digest: origin.Registration?.Digest }
  const node = nodeName || origin?.Node
  return node ? { id, node } : { id }
}

async function nextRequest(
  requests: AsyncIterator<Buffer>,
  references: ReferenceTables,
): Promise<DecodedDeltaRequest | undefined> {
  const { value, done } = await requests.next()
  return done ? undefined : decodeRequest(value, references)
}

function statusOf(error: unknown) {
  if (aclError.is(error, 'ACL_NOT_FOUND')) return GRPC_STATUS.unauthenticated
  return error instanceof HanseError && error.status === 403 ? GRPC_STATUS.permissionDenied : GRPC_STATUS.internal
}
