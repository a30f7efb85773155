/**
 * Decides whether a token gets the private keys in a KubernetesGateway record.
 *
 * A Gateway in the Helm release's namespace has an unqualified service name, and a pod in the `default` namespace can
 * obtain the same name. That service identity alone must therefore not give access to the Secrets that other namespaces
 * have granted to the Gateway.
 */
import { type Authorizer, gatewayKeysAclResource } from '#acl'
import type { KubernetesGateway } from '#codec'
import { DEFAULT_NAMESPACE, splitQualifiedName } from '#mesh'

/**
 * Returns the gateway without the certificates whose private keys the token may not read, and a warning if any were
 * removed.
 */
export function withoutUnauthorizedPrivateKeys(
  gateway: KubernetesGateway,
  allows: Authorizer,
): { readonly gateway: KubernetesGateway; readonly warnings: readonly string[] } {
  const needed = gatewayKeysAclResource(gateway.Service)
  const isQualified = splitQualifiedName(gateway.Service).namespace !== DEFAULT_NAMESPACE
  const all = gateway.Certificates ?? []
  const Certificates = all.filter(({ AreFiles }) => AreFiles)
  if (isQualified || Certificates.length === all.length || allows.serviceWrite(needed)) return { gateway, warnings: [] }
  const ClientCertificate = Certificates.find(({ Name }) => Name === gateway.ClientCertificate)?.Name ?? ''
  return {
    gateway: { ...gateway, Certificates, ClientCertificate },
    warnings: [`sending certificate keys over xDS: the gateway's token lacks service:write on "${needed}"`],
  }
}
