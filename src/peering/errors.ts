/**
 * Errors of the operations on peerings. Messages include the remedy, because RPC drops hints.
 */
import { errorTable } from '#base'

export const peeringError = errorTable({
  PEERING_INVALID: { status: 500, message: ({ text }: { text: string }) => text },
  PEERING_NOT_POSSIBLE: {
    status: 409,
    message: ({ name, reason }: { name: string; reason: string }) => `Cannot peer with "${name}": ${reason}`,
  },
  PEERING_TOKEN_REJECTED: {
    status: 403,
    message: (_: Record<never, never>) => 'a new peering token must be generated: invalid peering establishment secret',
  },
  PEERING_UNREACHABLE: {
    status: 502,
    message: ({ name, reason }: { name: string; reason: string }) =>
      `Cannot reach the servers of peer "${name}": ${reason}`,
  },
  PEERING_EXCHANGE_FAILED: {
    status: 502,
    message: ({ name, reason }: { name: string; reason: string }) =>
      `Cannot establish the peering "${name}": ${reason}. The peer may have used up the token: if another attempt is rejected, generate a new one`,
  },
})
