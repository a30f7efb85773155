/**
 * Words the problems of a datacenter that responds on its open connections, but does not accept new ones. Pure.
 */
import type { ProbeFailure } from '../gateways/address-probe.ts'
import { type DiagnosisContext, diagnoseDialFailure } from './problem-texts.ts'
import type { FederationProblem } from './status.ts'

/** The usual causes of an address that keeps its open connections, but accepts no new ones. */
export const CLOSED_ADDRESS_HINT =
  "check the firewall rules, load balancer and DNS record of that address, and that no egress rule rejects this server's connections"

/** Reports a gateway address that keeps failing the probes. */
export const diagnoseClosedGateway = (datacenter: string, Address: string, error: string): FederationProblem => ({
  Code: 'GATEWAY_UNREACHABLE',
  Address,
  Message: `New connections to a mesh gateway of datacenter "${datacenter}" fail: ${error}`,
  Hint: `${CLOSED_ADDRESS_HINT}. The gateway must be running. On Kubernetes, also check the ports and loadBalancerSourceRanges of its Service`,
})

/** Reports failing handshakes with a datacenter's servers. */
export function diagnoseFailingHandshakes(
  datacenter: string,
  { code, error }: ProbeFailure,
  context: DiagnosisContext,
): FederationProblem {
  const { Code, Message, ...rest } = diagnoseDialFailure(code, error, datacenter, context)
  const isSilence = Code === 'GATEWAY_UNREACHABLE' || Code === 'GATEWAY_WRONG'
  const prefix = `Open connections to datacenter "${datacenter}" work, but new ones fail`
  if (!isSilence) return { ...rest, Code, Message: `${prefix}. ${Message}` }
  return {
    Code: 'DATACENTER_SILENT',
    Message: `${prefix} through the local mesh gateway: ${error}`,
    Hint: `check that the mesh gateways of "${context.datacenter}" can reach those of "${datacenter}", and that those can reach their servers`,
  }
}
