/**
 * Errors of requests to rotate the federation's trust material.
 */
import { errorTable } from '#base'

export const rotationError = errorTable({
  ROTATION_TARGET_UNKNOWN: {
    status: 400,
    message: ({ target }: { target: string }) =>
      `Cannot rotate ${JSON.stringify(target)}: the target must be gossip, server-ca, mesh-root, local-ca, replication or all`,
  },
  ROTATION_PREVENTED: {
    status: 409,
    message: ({ target, obstacles }: { target: string; obstacles: string }) => `Cannot rotate ${target}: ${obstacles}`,
    hint: () => 'upgrade or evict these datacenters, or follow docs/reference/rotate-by-hand.md',
  },
  ROTATION_RECIPIENTS_CHANGED: {
    status: 409,
    message: () =>
      'Cannot start the rotation: the member datacenters or their mesh gateways have changed since the rotation plan was created',
    hint: () => 'run the command again, and check the new plan',
  },
  ROTATION_THROUGH_MEMBER: {
    status: 403,
    message: () =>
      'Cannot replace the management token through a datacenter that joined by invitation, because such a datacenter must not learn the new token',
    hint: () => 'point -http-addr at a server in the primary',
  },
  ROTATION_SECRET_INVALID: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Cannot start the rotation: ManagementSecretID ${reason}`,
    hint: () => 'hanse federation rotate generates this secret and stores it in a file',
  },
})
