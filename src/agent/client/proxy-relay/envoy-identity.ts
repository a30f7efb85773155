/**
 * Finds out which proxy an xDS stream is for, and whether it has a configuration, without consuming the first request.
 */
import type { Readable } from 'node:stream'
import { errorMessageOf } from '#base'
import { EnvoyIdentity, XdsResourceVersions } from '#codec'
import { ByteAccumulator, GRPC_PREFIX_BYTES, GRPC_STATUS, GrpcError, readChunk } from '#net'

/** Envoy's `node` lists its extensions, and has about 50 KB. */
export const MAX_ENVOY_NODE_BYTES = 256 * 1024
/** The protobuf tag of field 1 with a length. Serializers write fields in the order of their numbers. */
const NODE_TAG = 0x0a
const MAX_LENGTH_BYTES = 3
/** A longer first request lists resources besides its node. */
const MAX_BARE_REQUEST_BYTES = MAX_ENVOY_NODE_BYTES + 4 * 1024

/** The proxy that Envoy names. `node` is empty unless the bootstrap has a `node_name`. */
export interface NamedProxy {
  readonly id: string
  readonly node: string
}

const invalid = (problem: string, cause?: unknown) =>
  new GrpcError(GRPC_STATUS.invalidArgument, `failed to decode the xDS request: ${problem}`, cause)

/**
 * Parses the start of a request stream.
 *
 * @returns undefined if more bytes are needed
 * @throws GrpcError
 */
export function parseNamedProxy(start: Buffer): NamedProxy | undefined {
  if (start.length < GRPC_PREFIX_BYTES) return undefined
  if (start[0] !== 0) throw new GrpcError(GRPC_STATUS.unimplemented, 'Compressed requests are not supported')
  const tag = start.readUInt32BE(1) === 0 ? 0 : start[GRPC_PREFIX_BYTES]
  if (tag === undefined) return undefined
  if (tag !== NODE_TAG) throw invalid('it does not start with a node')
  let length = 0
  for (let count = 0; count < MAX_LENGTH_BYTES && length <= MAX_ENVOY_NODE_BYTES; count++) {
    const at = GRPC_PREFIX_BYTES + 1 + count
    const byte = start[at]
    if (byte === undefined) return undefined
    length += (byte & 0x7f) << (7 * count)
    if (byte >= 0x80 || length > MAX_ENVOY_NODE_BYTES) continue
    return start.length < at + 1 + length ? undefined : decodeNode(start.subarray(at + 1, at + 1 + length))
  }
  throw invalid(`its node is above the limit of ${MAX_ENVOY_NODE_BYTES} bytes`)
}

function decodeNode(bytes: Buffer): NamedProxy {
  let identity: ReturnType<typeof EnvoyIdentity.decode>
  try {
    identity = EnvoyIdentity.decode(bytes)
  } catch (error) {
    throw invalid(errorMessageOf(error), error)
  }
  if (identity.id === '') throw invalid('it has no node ID')
  const node = identity.metadata?.['node_name']
  return { id: identity.id, node: typeof node === 'string' ? node : '' }
}

/**
 * Reads until the proxy is known, and puts the bytes back.
 *
 * @throws GrpcError
 */
export async function peekNamedProxy(requests: Readable, signal: AbortSignal): Promise<NamedProxy> {
  const start = new ByteAccumulator()
  for (;;) {
    const chunk = await readChunk(requests, signal)
    if (!chunk) throw invalid('the stream ended before its first request')
    start.add(chunk)
    const proxy = parseNamedProxy(start.bytes())
    if (!proxy) continue
    requests.unshift(start.bytes())
    return proxy
  }
}

/**
 * Returns whether the first request lists resources that Envoy already has, and puts the bytes back.
 *
 * @throws GrpcError
 */
export async function peekHasResources(requests: Readable, signal: AbortSignal): Promise<boolean> {
  const start = new ByteAccumulator()
  for (;;) {
    const chunk = await readChunk(requests, signal)
    if (!chunk) throw invalid('the stream ended before its first request')
    start.add(chunk)
    const bytes = start.bytes()
    if (bytes.length < GRPC_PREFIX_BYTES) continue
    const end = GRPC_PREFIX_BYTES + bytes.readUInt32BE(1)
    if (end <= MAX_BARE_REQUEST_BYTES && bytes.length < end) continue
    requests.unshift(bytes)
    try {
      return bytes.length < end || XdsResourceVersions.decode(bytes.subarray(GRPC_PREFIX_BYTES, end)).last !== null
    } catch (error) {
      throw invalid(errorMessageOf(error), error)
    }
  }
}
