/**
 * What a secondary's certificate authority asks of the primary, through the gateways.
 */
import type { PrimaryAuthority } from '#ca'
import { CASignRequest, DCSpecificRequest } from '#codec'
import { connectCa, type Endpoints } from '#endpoints'
import type { PrimaryIdentity } from './replication/primary-identity.ts'

/** How long one question for the roots may wait for a change. */
const ROOTS_WAIT_NS = 600 * 1e9

/**
 * Asks the primary's certificate authority for roots and intermediates, as a secondary does.
 *
 * @param token - the replication token as it is now; empty without ACLs
 * @param identity - refuses the roots of another primary than the one that is copied
 */
export function primaryAuthority(
  endpoints: () => Endpoints,
  primaryDatacenter: string,
  token: () => string,
  identity: Pick<PrimaryIdentity, 'check'>,
): PrimaryAuthority {
  return {
    roots: async (minIndex, signal) => {
      const asked = { Datacenter: primaryDatacenter, MinQueryIndex: minIndex, MaxQueryTime: ROOTS_WAIT_NS }
      const roots = await endpoints().call(connectCa.roots, DCSpecificRequest.of(asked), { signal, internal: true })
      await identity.check(roots)
      return roots
    },
    signIntermediate: (CSR) =>
      endpoints().call(
        connectCa.signIntermediate,
        CASignRequest.of({ Datacenter: primaryDatacenter, CSR, Token: token() }),
        { internal: true },
      ),
  }
}
