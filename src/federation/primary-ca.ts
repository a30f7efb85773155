/**
 * Client with which a secondary's CA calls the primary's CA through the mesh gateways.
 */
import { NS_PER_SECOND } from '#base'
import type { PrimaryCAClient } from '#ca'
import { CASignRequest, DCSpecificRequest } from '#codec'
import { connectCa, type RpcEndpoints } from '#endpoints'
import type { PrimaryIdentityGuard } from './replication/primary-identity.ts'

/** Wait time of the blocking query for the roots. */
const ROOTS_WAIT_NS = 600 * NS_PER_SECOND

/**
 * Returns a client that fetches roots from the primary's CA and asks that CA to sign intermediate certificates.
 *
 * @param token - returns the current replication token; empty without ACLs
 * @param identity - rejects roots that come from any cluster other than the primary being replicated
 */
export function createPrimaryCaClient(
  endpoints: () => RpcEndpoints,
  token: () => string,
  identity: Pick<PrimaryIdentityGuard, 'check'>,
): PrimaryCAClient {
  return {
    roots: async (minIndex, signal) => {
      const request = {
        Datacenter: endpoints().primaryDatacenter,
        MinQueryIndex: minIndex,
        MaxQueryTime: ROOTS_WAIT_NS,
      }
      const roots = await endpoints().call(connectCa.roots, DCSpecificRequest.of(request), { signal, internal: true })
      await identity.check(roots, request.Datacenter)
      return roots
    },
    signIntermediate: (CSR) =>
      endpoints().call(
        connectCa.signIntermediate,
        CASignRequest.of({ Datacenter: endpoints().primaryDatacenter, CSR, AcceptsName: true, Token: token() }),
        { internal: true },
      ),
  }
}
