/**
 * Takes Envoy's `node` out of a stream's first request, and leaves the rest unread. The node identifies the proxy, and
 * is most of what a waiting stream would otherwise buffer.
 */
import type { Readable } from 'node:stream'
import { ByteAccumulator, GRPC_PREFIX_BYTES, locateEnvoyNode, readChunk } from '#net'
import { decodeOrReject } from './decode-request.ts'
import { ORDINARY_REQUEST_BYTES } from './memory-budget.ts'
import { decodeEnvoyNode, type EnvoyNode, joined } from './wire.ts'

/** Beside its node, the first request of an Envoy without resources has only a type URL. */
const MAX_BARE_REQUEST_BYTES = 72

/** What the start of a stream says about its Envoy. */
export interface FirstRequestHead {
  readonly node: EnvoyNode
  readonly hasResources: boolean
}

function locate(bytes: Buffer): ReturnType<typeof locateEnvoyNode> {
  try {
    return locateEnvoyNode(bytes)
  } catch {
    // Protobuf allows any order of fields, so only the decoder of the whole request can reject it.
    return { start: 0, end: Number.POSITIVE_INFINITY }
  }
}

/**
 * @returns undefined if the request does not start with a node of an ordinary size. The stream is then unchanged
 * @throws GrpcError, or the signal's reason
 */
export async function takeEnvoyNode(stream: Readable, signal: AbortSignal): Promise<FirstRequestHead | undefined> {
  const received = new ByteAccumulator()
  let found: ReturnType<typeof locateEnvoyNode>
  while (!found || received.length < found.end) {
    const chunk = await readChunk(stream, signal)
    if (!chunk) return undefined
    received.add(chunk, found?.end)
    found ??= locate(received.bytes())
    // Anything larger must count against a memory budget.
    if (found && found.end > ORDINARY_REQUEST_BYTES) {
      stream.unshift(received.bytes())
      return undefined
    }
  }
  const [bytes, { start, end }] = [received.bytes(), found]
  const restBytes = GRPC_PREFIX_BYTES + bytes.readUInt32BE(1) - end
  const prefix = Buffer.alloc(GRPC_PREFIX_BYTES)
  prefix.writeUInt32BE(restBytes, 1)
  stream.unshift(joined([prefix, bytes.subarray(end)]))
  const node = decodeOrReject(() => decodeEnvoyNode(bytes.subarray(start, end)))
  return { node, hasResources: restBytes > MAX_BARE_REQUEST_BYTES }
}
