/**
 * Decides whether a token gets the private keys in a gateway's record.
 *
 * A Gateway of the release's namespace has an unqualified identity, which pods in `default` can get too. The identity
 * alone must therefore not unlock the Secrets that other namespaces have granted to the Gateway.
 */
import { type Authorizer, gatewayKeysName } from '#acl'
import type { KubernetesGateway } from '#codec'
import { DEFAULT_NAMESPACE, splitQualifiedName } from '#mesh'

/** Returns the record without the keys that the token must not get, and a warning if any are missing. */
export function withPermittedKeys(
  gateway: KubernetesGateway,
  allows: Authorizer,
): { readonly gateway: KubernetesGateway; readonly warnings: readonly string[] } {
  const needed = gatewayKeysName(gateway.Service)
  const isQualified = splitQualifiedName(gateway.Service).namespace !== DEFAULT_NAMESPACE
  const all = gateway.Certificates ?? []
  const Certificates = all.filter(({ AreFiles }) => AreFiles)
  if (isQualified || Certificates.length === all.length || allows.serviceWrite(needed)) return { gateway, warnings: [] }
  const ClientCertificate = Certificates.find(({ Name }) => Name === gateway.ClientCertificate)?.Name ?? ''
  return {
    gateway: { ...gateway, Certificates, ClientCertificate },
    warnings: [`certificates that are not mounted: the gateway's token lacks service:write on "${needed}"`],
  }
}
