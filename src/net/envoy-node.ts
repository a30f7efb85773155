/**
 * Finds Envoy's `node` at the start of an xDS stream, before the rest of the first request has arrived. Pure.
 */
import { GRPC_PREFIX_BYTES } from './grpc-messages.ts'
import { GRPC_STATUS, GrpcError } from './grpc-status.ts'

/** Envoy's `node` lists its extensions, and has about 50 KB. */
export const MAX_ENVOY_NODE_BYTES = 256 * 1024
/** The protobuf tag of field 1 with a length. Serializers write fields in the order of their numbers. */
const NODE_TAG = 0x0a
const MAX_LENGTH_BYTES = 3

/** Returns the error for a malformed request. */
export const invalidXdsRequest = (problem: string, cause?: unknown): GrpcError =>
  new GrpcError(GRPC_STATUS.invalidArgument, `failed to decode the xDS request: ${problem}`, cause)

/**
 * Returns the offsets of the node in a request stream. They may lie beyond the bytes that have arrived.
 *
 * @returns undefined if more bytes are needed
 * @throws GrpcError
 */
export function locateEnvoyNode(bytes: Buffer): { readonly start: number; readonly end: number } | undefined {
  if (bytes.length < GRPC_PREFIX_BYTES) return undefined
  if (bytes[0] !== 0) throw new GrpcError(GRPC_STATUS.unimplemented, 'Compressed requests are not supported')
  const requestEnd = GRPC_PREFIX_BYTES + bytes.readUInt32BE(1)
  const tag = requestEnd === GRPC_PREFIX_BYTES ? 0 : bytes[GRPC_PREFIX_BYTES]
  if (tag === undefined) return undefined
  if (tag !== NODE_TAG) throw invalidXdsRequest('it does not start with a node')
  let length = 0
  for (let count = 0; count < MAX_LENGTH_BYTES && length <= MAX_ENVOY_NODE_BYTES; count++) {
    const start = GRPC_PREFIX_BYTES + 2 + count
    const byte = bytes[start - 1]
    length += ((byte ?? 0) & 0x7f) << (7 * count)
    if (start + length > requestEnd) throw invalidXdsRequest('its node is truncated')
    if (byte === undefined) return undefined
    if (byte < 0x80 && length <= MAX_ENVOY_NODE_BYTES) return { start, end: start + length }
  }
  throw invalidXdsRequest(`its node is above the limit of ${MAX_ENVOY_NODE_BYTES} bytes`)
}
