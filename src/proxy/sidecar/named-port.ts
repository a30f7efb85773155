/**
 * Selects a port of the application by the SNI of the inbound connection.
 */
import { ObjectIdentityMemo } from '#base'
import { type BuiltInSidecarConfig, buildInboundSniRules, inboundPorts, inCurrentTrustDomain } from '#mesh'

const selections = new ObjectIdentityMemo<
  readonly { readonly sni: RegExp; readonly config: BuiltInSidecarConfig | undefined }[]
>()

/**
 * Returns the proxy config that applies to connections with this SNI, with the application address and protocol of the
 * port that the SNI selects. The built-in sidecar serves only the ports of its own service, not additional services
 * registered for the same proxy.
 *
 * @returns undefined if the sidecar has no such service or port
 */
export function configForServerName(
  proxyConfig: BuiltInSidecarConfig,
  serverName: string,
): BuiltInSidecarConfig | undefined {
  const rules = selections.get([proxyConfig], () =>
    buildInboundSniRules({ ...proxyConfig, Services: [proxyConfig] }, inboundPorts(proxyConfig)).map(
      ({ pattern, port }) => {
        const sni = new RegExp(`^(?:${pattern})$`, 'is')
        if (!port || port.isMain) return { sni, config: port && proxyConfig }
        const { Public } = proxyConfig
        const LocalApp = { ...Public.LocalApp, SocketPath: '', Port: port.port }
        return { sni, config: { ...proxyConfig, Public: { ...Public, Protocol: port.protocol, LocalApp } } }
      },
    ),
  )
  const name = inCurrentTrustDomain(proxyConfig, serverName)
  return rules.find(({ sni }) => sni.test(name))?.config
}
