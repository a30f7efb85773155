/**
 * Finds out which proxy an xDS stream is for, and whether it has a configuration, without consuming the first request.
 */
import type { Readable } from 'node:stream'
import { errorMessageOf } from '#base'
import { EnvoyIdentity, XdsResourceVersions } from '#codec'
import {
  ByteAccumulator,
  GRPC_PREFIX_BYTES,
  invalidXdsRequest,
  locateEnvoyNode,
  MAX_ENVOY_NODE_BYTES,
  readChunk,
} from '#net'

/** A longer first request lists resources besides its node. */
const MAX_BARE_REQUEST_BYTES = MAX_ENVOY_NODE_BYTES + 4 * 1024

/** The proxy that Envoy names. `node` is empty unless the bootstrap has a `node_name`. */
export interface NamedProxy {
  readonly id: string
  readonly node: string
}

/**
 * Parses the start of a request stream.
 *
 * @returns undefined if more bytes are needed
 * @throws GrpcError
 */
export function parseNamedProxy(start: Buffer): NamedProxy | undefined {
  const node = locateEnvoyNode(start)
  return node && start.length >= node.end ? decodeNode(start.subarray(node.start, node.end)) : undefined
}

function decodeNode(bytes: Buffer): NamedProxy {
  let identity: ReturnType<typeof EnvoyIdentity.decode>
  try {
    identity = EnvoyIdentity.decode(bytes)
  } catch (error) {
    throw invalidXdsRequest(errorMessageOf(error), error)
  }
  if (identity.id === '') throw invalidXdsRequest('it has no node ID')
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
    if (!chunk) throw invalidXdsRequest('the stream ended before its first request')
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
    if (!chunk) throw invalidXdsRequest('the stream ended before its first request')
    start.add(chunk)
    const bytes = start.bytes()
    if (bytes.length < GRPC_PREFIX_BYTES) continue
    const end = GRPC_PREFIX_BYTES + bytes.readUInt32BE(1)
    if (end <= MAX_BARE_REQUEST_BYTES && bytes.length < end) continue
    requests.unshift(bytes)
    try {
      return bytes.length < end || XdsResourceVersions.decode(bytes.subarray(GRPC_PREFIX_BYTES, end)).last !== null
    } catch (error) {
      throw invalidXdsRequest(errorMessageOf(error), error)
    }
  }
}
