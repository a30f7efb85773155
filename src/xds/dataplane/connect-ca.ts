/**
 * ConnectCAService: streams the mesh's CA roots and signs certificates.
 */
import { CASignRequest, DCSpecificRequest, GrpcSignRequest, GrpcSignResponse, WatchRootsResponse } from '#codec'
import { connectCa, type RpcEndpoints } from '#endpoints'
import type { GrpcHandler } from '#net'
import { aclTokenFromCall, authenticateGrpcCall, createUnaryHandler, createWatchHandler } from './handlers.ts'

/** Handles WatchRoots: sends all trusted roots immediately and after each change. */
export const watchRootsHandler = (endpoints: RpcEndpoints): GrpcHandler =>
  createWatchHandler(
    endpoints,
    (wait, call) => {
      const { signal, remote } = call
      const args = DCSpecificRequest.of({ ...wait, Token: aclTokenFromCall(call) })
      return endpoints.call(connectCa.roots, args, { signal, remoteAddress: remote.address })
    },
    ({ ActiveRootID, TrustDomain, Roots }) =>
      // Send nothing until the CA is initialized.
      ActiveRootID === ''
        ? undefined
        : WatchRootsResponse.encode({
            ActiveRootID,
            TrustDomain,
            Roots: (Roots ?? []).map((root) => ({
              ...root,
              SerialNumber: BigInt(root.SerialNumber),
              RotatedOutAt: { Seconds: BigInt.asUintN(64, BigInt(Math.floor(Date.parse(root.RotatedOutAt) / 1_000))) },
            })),
          }),
  )

/** Handles Sign: signs a CSR if the token is authorized for the identity that the CSR requests. */
export const signCsrHandler = (endpoints: RpcEndpoints): GrpcHandler =>
  createUnaryHandler(async (call) => {
    await authenticateGrpcCall(endpoints, call)
    const { CSR } = GrpcSignRequest.decode(call.message)
    const args = CASignRequest.of({ CSR, Datacenter: endpoints.datacenter, Token: aclTokenFromCall(call) })
    const { signal, remote } = call
    const { CertPEM } = await endpoints.call(connectCa.sign, args, { signal, remoteAddress: remote.address })
    return GrpcSignResponse.encode({ CertPEM })
  })
