/**
 * The conditions for inviting an outbound-only datacenter, and for joining as one. Without them the join would succeed,
 * because it needs only outbound connections, but nobody could reach the new member.
 */
import { listLocalMeshGateways } from '#endpoints'
import { tunnelRoleOf } from '#mesh'
import { usableGatewayAddresses } from '../../gateways/gateway-locator.ts'
import { type FederationJoinContext, readState } from './context.ts'
import type { Invitation } from './invitation.ts'

/** Returns why this primary could not reach an outbound-only datacenter, or undefined. */
export function outboundInviteRefusal(context: FederationJoinContext): string | undefined {
  if (context.core.dependencies.direct)
    return 'an outbound-only datacenter needs a federation through mesh gateways (connect.enable_mesh_gateway_wan_federation)'
  const accepting = readState(context, listLocalMeshGateways).filter(
    ({ Service }) => tunnelRoleOf(Service) === 'accept',
  )
  if (usableGatewayAddresses(accepting, 'wan', 'local').length > 0) return undefined
  return 'the primary has no healthy mesh gateway that accepts tunnels. Start one with `hanse connect envoy -gateway=mesh -register -accept-tunnels`, or set the Helm value meshGateway.acceptTunnels'
}

/** Returns why this datacenter does not fit an invitation, as the predicate of a sentence, or undefined. */
export function outboundJoinRefusal(context: FederationJoinContext, invitation: Invitation): string | undefined {
  const { core, outboundOnly } = context
  const setting = 'federation.outbound_only (Helm: global.federation.outboundOnly)'
  if (!outboundOnly) return invitation.outboundOnly && `was invited with -outbound-only, but has not set ${setting}`
  // A member that only replaces its credentials may use any invitation, as the remedies of `federation status` do.
  if (!invitation.outboundOnly && (core.isPrimary || !core.record()))
    return `has set ${setting}, but was invited without -outbound-only`
  return undefined
}
