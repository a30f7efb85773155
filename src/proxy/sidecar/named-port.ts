/**
 * Selects a named port of the application by the SNI of the inbound connection.
 */
import { portSni, type SidecarConfig } from '#mesh'

/**
 * Returns the proxy config that applies to connections with this SNI. The default port keeps the service's protocol;
 * other named ports are proxied at L4.
 *
 * @returns undefined if the service has no such port
 */
export function configForServerName(proxyConfig: SidecarConfig, serverName: string): SidecarConfig | undefined {
  const { Public, TrustDomain, Service: service, Datacenter: datacenter } = proxyConfig
  const sni = serverName.toLowerCase()
  if (!sni.endsWith(portSni(TrustDomain, '', { service, datacenter }).toLowerCase())) return proxyConfig
  const port = Public.Ports.find(({ SNI }) => SNI.toLowerCase() === sni)
  if (!port) return undefined
  if (port.Port === Public.LocalApp.Port) return proxyConfig
  const LocalApp = { ...Public.LocalApp, SocketPath: '', Port: port.Port }
  return { ...proxyConfig, Public: { ...Public, Protocol: 'tcp', LocalApp } }
}
