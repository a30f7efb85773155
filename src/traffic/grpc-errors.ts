/**
 * The gRPC statuses that count as errors, for both Envoy and the built-in sidecar.
 */

/**
 * UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE and DATA_LOSS: the codes that google.rpc.Code maps
 * to an HTTP status of 500 or above.
 */
export const GRPC_SERVER_ERRORS: readonly number[] = [2, 4, 12, 13, 14, 15]
