/**
 * gRPC status codes, and the error class that carries one.
 */

/** The status codes of the gRPC specification that this server sends. */
export const GRPC_STATUS = {
  ok: 0,
  cancelled: 1,
  invalidArgument: 3,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16,
} as const
/** One of the status codes in GRPC_STATUS. */
export type GrpcStatus = (typeof GRPC_STATUS)[keyof typeof GRPC_STATUS]

/** Ends a call with a gRPC status and a message for the client. */
export class GrpcError extends Error {
  readonly status: GrpcStatus

  constructor(status: GrpcStatus, text: string, cause?: unknown) {
    super(text, { cause })
    this.name = 'GrpcError'
    this.status = status
  }
}
