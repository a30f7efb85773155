/**
 * Selects a named port of the application by the caller's SNI.
 */
import { portSni, type SidecarRuleset } from '#mesh'

/**
 * Returns the proxy config that applies to connections with this SNI. The default port keeps the service's protocol;
 * other named ports are proxied at L4.
 *
 * @returns undefined if the service has no such port
 */
export function rulesetAt(ruleset: SidecarRuleset, serverName: string): SidecarRuleset | undefined {
  const { Public, TrustDomain, Service: service, Datacenter: datacenter } = ruleset
  const asked = serverName.toLowerCase()
  if (!asked.endsWith(portSni(TrustDomain, '', { service, datacenter }).toLowerCase())) return ruleset
  const port = Public.Ports.find(({ SNI }) => SNI.toLowerCase() === asked)
  if (!port) return undefined
  if (port.Port === Public.LocalApp.Port) return ruleset
  const LocalApp = { ...Public.LocalApp, SocketPath: '', Port: port.Port }
  return { ...ruleset, Public: { ...Public, Protocol: 'tcp', LocalApp } }
}
