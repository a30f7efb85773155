/**
 * The Hanse.FederationStatus RPC: returns a server's view of the federation. Only datacenter A knows whether its
 * connections to datacenter B work, so each datacenter has to be queried.
 */

import { problemDataOf, FederationStatus as StatusReply } from '#client'
import { DCSpecificRequest } from '#codec'
import { type CallOperation, traffic } from '#endpoints'
import { federationError } from '../errors.ts'
import type { AddressMonitor } from '../gateways/address-monitor.ts'
import { findPeeringProblems, readPeeringStatuses } from './peerings.ts'
import { describeReachedLimits } from './reached-limits.ts'
import type { FederationProblem, FederationStatus } from './status.ts'

/** The status operation, called by other datacenters and the HTTP API. */
export type FederationStatusOperation = CallOperation<DCSpecificRequest, StatusReply>

/**
 * Creates the operation.
 * @param node - this server's node name, for which the caller needs `agent:read`
 */
export function createFederationStatusOperation(
  node: string,
  status: () => Promise<FederationStatus>,
  addresses: AddressMonitor,
): FederationStatusOperation {
  return {
    name: 'Hanse.FederationStatus',
    access: 'call',
    args: DCSpecificRequest,
    reply: StatusReply,
    scope: 'datacenter',
    authorize: (_, rights) => rights.need(rights.allows.agentRead(node), 'agent:read', node),
    run: async (context, { Token }) => {
      const [view, reached] = await Promise.all([status(), traffic.collectReachedLimits(context, Token)])
      const refusing = context.ports.proxies?.refusingPeers?.() ?? new Set<string>()
      const peerings = context.state.read((tx) => readPeeringStatuses(tx, context.wallMs(), refusing, addresses)).value
      const shown = context.permissions.allows.peeringRead() ? peerings : []
      return {
        ...toStatusReply({ ...view, Problems: [...view.Problems, ...shown.flatMap(findPeeringProblems)] }),
        Unknown: shown.length < peerings.length ? [...view.Unknown, 'Peerings'] : view.Unknown,
        Peerings: shown.length > 0 ? shown : null,
        ReachedLimits: describeReachedLimits(reached),
      }
    },
  }
}

/** Converts a status to its wire form. */
export const toStatusReply = (view: FederationStatus): StatusReply => ({
  ...withRemedies(view),
  DirectGossip: view.DirectGossip ?? '',
  Datacenters: view.Datacenters.map((each) => ({
    ...withRemedies(each),
    NonMember: each.NonMember ?? false,
    Tunnel: each.Tunnel ?? null,
  })),
  ReachedLimits: [],
  Peerings: null,
})

/** Converts a problem to its wire form, which has no optional fields. */
export const toProblemReply = ({ Code, Message, Hint, Remedy = [], CausedBy = '', ...data }: FederationProblem) => ({
  Code,
  Message,
  Hint,
  Remedy: Remedy.map((step) => ({ Stdout: '', ...step })),
  CausedBy,
  ...problemDataOf(data),
})

const withRemedies = <T extends { readonly Problems: readonly FederationProblem[] }>({ Problems, ...rest }: T) => ({
  ...rest,
  Problems: Problems.map(toProblemReply),
})

/**
 * Rejects a datacenter that has only Consul servers: they do not support the operation, and would log every request as
 * an error.
 *
 * @throws HanseError with the given code
 */
export function requireHanseServers(
  datacenter: string,
  servers: readonly { readonly isHanse: boolean }[],
  code: 'STATUS_OF_CONSUL' | 'PROXIES_OF_CONSUL',
): void {
  if (servers.length > 0 && servers.every(({ isHanse }) => !isHanse)) {
    throw federationError(code, { datacenter })
  }
}
