/**
 * Decides which datacenter the certificate at the other end of a tunnel stands for. TLS has verified its chain.
 */
import { foldCase } from '#base'
import { parseServiceSpiffeId, type TunnelConfig } from '#mesh'
import { checkPeerIssuer, revocationReason, type TlsPeerIdentity } from '#proxy'

/** Returns the datacenter that a certificate claims. */
export const datacenterOfPeer = ({ spiffeId }: TlsPeerIdentity): string =>
  parseServiceSpiffeId(spiffeId)?.datacenter.toLowerCase() ?? ''

/** Returns the reason why a certificate does not prove its datacenter, or no longer does. */
export function certificateProblem(
  peer: TlsPeerIdentity,
  { IssuerPolicy }: TunnelConfig,
  wallMs: number,
): string | undefined {
  if (!IssuerPolicy) return 'tunnels need issuer binding, which "hanse federation rotate mesh-root" turns on'
  if ((peer.certificate?.validToDate.getTime() ?? 0) <= wallMs) return 'the certificate has expired'
  // Sidecars tolerate other issuers while the federation prepares issuer binding. A tunnel never may.
  const issuer = checkPeerIssuer(peer, { ...IssuerPolicy, Enforced: true })
  return revocationReason(issuer, IssuerPolicy) ?? issuer.mismatch
}

/** Returns the reason why a certificate may not begin a tunnel. Every pod of a datacenter has one from the same issuer. */
export function gatewayProblem(peer: TlsPeerIdentity, config: TunnelConfig, wallMs: number): string | undefined {
  const [datacenter, service = ''] = [datacenterOfPeer(peer), parseServiceSpiffeId(peer.spiffeId)?.service]
  const services = config.Datacenters.find(({ Name }) => Name === datacenter)?.GatewayServices ?? []
  const problem = certificateProblem(peer, config, wallMs)
  if (problem || services.some((each) => foldCase(each) === foldCase(service))) return problem
  return `datacenter ${JSON.stringify(datacenter)} has published no mesh gateway ${JSON.stringify(service)} with a tunnel agent`
}
