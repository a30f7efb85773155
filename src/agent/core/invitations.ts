/**
 * Wires a server's WAN identity, invitations and server certificates to the federation.
 */
import { type Federation, InvitationService } from '#federation'
import { parseMeshGatewayAddress } from '../gateway-addresses.ts'
import type { ServerNetwork } from './network.ts'
import type { ServerCoreOptions } from './options.ts'

/**
 * Creates the service that handles federation invitations. The service registers RPC operations, so it must be created
 * before the RPC endpoints.
 */
export function createInvitationService(
  { config, identity, primary }: ServerCoreOptions,
  federation: Federation,
  { wanIdentity }: ServerNetwork,
): InvitationService {
  return new InvitationService(federation.trust, {
    invitationFile: config.federation.invitationFile,
    outboundOnly: config.federation.outboundOnly,
    serverCa: config.federation.serverCa,
    domain: config.domain,
    acls: config.acl.enabled,
    local: identity,
    wanIdentity,
    retryPrimary: () => federation.usePrimaryGateways(primary.gateways.map(parseMeshGatewayAddress)),
  })
}
