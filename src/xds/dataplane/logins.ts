/**
 * ACLService: auth method login and logout over gRPC, equivalent to `/v1/acl/login` and `/v1/acl/logout`.
 */
import { aclError } from '#acl'
import { ACLLoginRequest, ACLLogoutRequest, GrpcLoginRequest, GrpcLoginResponse, GrpcLogoutRequest } from '#codec'
import { acl, type RpcEndpoints } from '#endpoints'
import { GRPC_STATUS, type GrpcCall, GrpcError, type GrpcHandler } from '#net'
import { createUnaryHandler, requireDefaultTenancy } from './handlers.ts'

const callerOf = ({ signal, remote }: GrpcCall) => ({ signal, remoteAddress: remote.address })

export const grpcLoginHandler = (endpoints: RpcEndpoints): GrpcHandler =>
  createUnaryHandler(async (call) => {
    const request = GrpcLoginRequest.decode(call.message)
    requireDefaultTenancy(request)
    const { AuthMethod, BearerToken, Meta, Datacenter } = request
    const args = ACLLoginRequest.of({ Datacenter, Auth: { AuthMethod, BearerToken, Meta } })
    const token = await endpoints.call(acl.login, args, callerOf(call)).catch((error: unknown) => {
      if (!aclError.is(error, 'AUTH_METHOD_NOT_FOUND')) throw error
      throw new GrpcError(GRPC_STATUS.invalidArgument, `auth method "${AuthMethod}" not found`, error)
    })
    const { AccessorID, SecretID } = token
    return GrpcLoginResponse.encode({ Token: { AccessorID, SecretID } })
  })

/** Destroys the token named in the request. */
export const grpcLogoutHandler = (endpoints: RpcEndpoints): GrpcHandler =>
  createUnaryHandler(async (call) => {
    const { Token, Datacenter } = GrpcLogoutRequest.decode(call.message)
    await endpoints.call(acl.logout, ACLLogoutRequest.of({ Datacenter, Token }), callerOf(call))
    return Buffer.alloc(0)
  })
