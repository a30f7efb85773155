/**
 * Decodes the requests of a delta xDS stream, and rejects a malformed one with a gRPC status.
 */
import { errorMessageOf } from '#base'
import { invalidXdsRequest } from '#net'
import type { DeltaStream } from './delta-stream.ts'
import type { ReferenceTables } from './reference-tables.ts'
import { decodeDeltaRequest } from './wire.ts'

/** @throws GrpcError */
export const decodeRequest = (message: Buffer, references: ReferenceTables, stream?: DeltaStream) =>
  decodeOrReject(() => decodeDeltaRequest(message, (kind) => references.tableFor(kind, stream)))

/** Runs a decoder. @throws GrpcError */
export function decodeOrReject<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw invalidXdsRequest(errorMessageOf(error), error)
  }
}
