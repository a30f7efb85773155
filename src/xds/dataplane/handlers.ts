/**
 * Helpers shared by the consul-dataplane gRPC services: authentication, error-to-status mapping, and unary and watch
 * handlers.
 */
import { aclError } from '#acl'
import { errorMessageOf, HanseError } from '#base'
import { codecError } from '#codec'
import type { AclPermissions, RpcEndpoints } from '#endpoints'
import { GRPC_STATUS, type GrpcCall, GrpcError, type GrpcHandler, type GrpcStatus } from '#net'

/** The gRPC metadata key for the ACL token. */
const TOKEN_METADATA_KEY = 'x-consul-token'
const MISSING_TOKEN_MESSAGE =
  'An ACL token must be provided (via the `x-consul-token` metadata field) to call this endpoint'
/** Wait time of each blocking query. The token is checked again after each query. */
const WAIT_NS = 300_000_000_000

/** Returns the client's token. There is no fallback to this agent's default token. */
export const aclTokenFromCall = (call: Pick<GrpcCall, 'metadata'>): string => call.metadata(TOKEN_METADATA_KEY)

/**
 * Resolves the client's permissions. A token is required if ACLs are enabled.
 *
 * @throws GrpcError for an anonymous client; ACL_NOT_FOUND
 */
export async function authenticateGrpcCall(endpoints: RpcEndpoints, call: GrpcCall): Promise<AclPermissions> {
  const rights = await endpoints.permissionsOf(aclTokenFromCall(call), call.remote.address)
  if (endpoints.acl.enabled && !rights.authenticated)
    throw new GrpcError(GRPC_STATUS.unauthenticated, MISSING_TOKEN_MESSAGE)
  return rights
}

/**
 * Rejects any namespace or partition other than `default`.
 *
 * @throws GrpcError
 */
export function requireDefaultTenancy({
  Namespace,
  Partition,
}: {
  readonly Namespace: string
  readonly Partition: string
}): void {
  for (const [kind, name] of Object.entries({ namespace: Namespace, partition: Partition })) {
    if (name === '' || name === 'default') continue
    throw new GrpcError(GRPC_STATUS.invalidArgument, `${kind} "${name}": only "default" is supported`)
  }
}

/** Creates the handler for a unary method. */
export const createUnaryHandler = (response: (call: GrpcCall) => Promise<Buffer> | Buffer): GrpcHandler =>
  withGrpcStatus(async function* (call) {
    yield await response(call)
  })

interface Indexed {
  readonly Index: number
}

/**
 * Creates the handler for an authenticated watch method. The handler repeats a blocking query and sends the first
 * result. Later results are sent only if their encoding has changed.
 */
export const createWatchHandler = <R extends Indexed>(
  endpoints: RpcEndpoints,
  query: (wait: { readonly MinQueryIndex: number; readonly MaxQueryTime: number }, call: GrpcCall) => Promise<R>,
  encode: (reply: R, call: GrpcCall) => Buffer | undefined,
): GrpcHandler =>
  withGrpcStatus(async function* (call) {
    let last: Buffer | undefined
    for (let MinQueryIndex = 0; !call.signal.aborted;) {
      const reply = await query({ MinQueryIndex, MaxQueryTime: WAIT_NS }, call)
      // Authenticate again, because the token may have been deleted since the last response.
      await authenticateGrpcCall(endpoints, call)
      const response = encode(reply, call)
      if (response && !last?.equals(response)) yield response
      last = response ?? last
      MinQueryIndex = Math.max(1, reply.Index)
    }
    throw call.signal.reason
  })

/** Maps a handler's errors to gRPC status codes. */
const withGrpcStatus = (handler: GrpcHandler): GrpcHandler =>
  async function* (call) {
    try {
      yield* handler(call)
    } catch (error) {
      const reason: unknown = call.signal.aborted ? call.signal.reason : error
      throw reason instanceof GrpcError ? reason : new GrpcError(statusOf(reason), errorMessageOf(reason), reason)
    }
  }

const BY_HTTP_STATUS: Readonly<Record<number, GrpcStatus>> = {
  400: GRPC_STATUS.invalidArgument,
  401: GRPC_STATUS.unauthenticated,
  403: GRPC_STATUS.permissionDenied,
  404: GRPC_STATUS.notFound,
  429: GRPC_STATUS.resourceExhausted,
}

function statusOf(error: unknown): GrpcStatus {
  if (aclError.is(error, 'ACL_NOT_FOUND')) return GRPC_STATUS.unauthenticated
  if (codecError.is(error, 'PROTOBUF_TRUNCATED', 'PROTOBUF_INVALID')) return GRPC_STATUS.invalidArgument
  if (!(error instanceof HanseError)) return GRPC_STATUS.internal
  return BY_HTTP_STATUS[error.status] ?? (error.mayRepeat ? GRPC_STATUS.unavailable : GRPC_STATUS.internal)
}
