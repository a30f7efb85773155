/**
 * The protocol that config entries give a service: from its service-defaults, otherwise from proxy-defaults, otherwise
 * `tcp`. port-protocols.ts adds the ports of Kubernetes Services.
 *
 * An external service has no sidecar that would parse its traffic, which is often TLS. Its service-defaults therefore
 * inherits nothing. Consul treats every service-defaults that way.
 */
import { foldCase, ObjectIdentityMemo } from '#base'
import type { ConfigEntry, TerminatingGateway } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'

/** Returns a service's protocol in lower case. */
export function serviceProtocol(source: ConfigEntrySource, service: string): string {
  const own = source.get('service-defaults', service)
  if (own?.Protocol) return own.Protocol.toLowerCase()
  const ofMesh = meshProtocol(source.get('proxy-defaults', 'global'))
  if (own === undefined || ofMesh === 'tcp') return ofMesh
  if (source.inheritsNoProtocol || isExternal(own)) return 'tcp'
  return source.all('terminating-gateway').some((gateway) => links(gateway, service)) ? 'tcp' : ofMesh
}

/** Returns a view in which a service-defaults without `Protocol` means `tcp`, as in Consul. */
export const withoutInheritedProtocols = (source: ConfigEntrySource): ConfigEntrySource => ({
  ...source,
  get: (kind, name) => source.get(kind, name),
  all: (kind) => source.all(kind),
  inheritsNoProtocol: true,
})

/** Whether a service has a service-defaults without `Protocol`, and gets another protocol than `tcp` from proxy-defaults. */
export const inheritsProtocol = (source: ConfigEntrySource, service: string): boolean =>
  source.get('service-defaults', service)?.Protocol === '' && serviceProtocol(source, service) !== 'tcp'

/** Returns the protocol that these versions of a service-defaults have if they set none, unless a gateway links them. */
export const defaultProtocolOf = (
  versions: readonly (ConfigEntry | undefined)[],
  proxyDefaults: ConfigEntry | undefined,
): string => (versions.some(isExternal) ? 'tcp' : meshProtocol(proxyDefaults))

function meshProtocol(entry: ConfigEntry | undefined): string {
  const protocol = entry?.Kind === 'proxy-defaults' && (entry.Protocol || entry.Config?.['protocol'])
  return typeof protocol === 'string' && protocol !== '' ? protocol.toLowerCase() : 'tcp'
}

const isExternal = (entry: ConfigEntry | undefined): boolean =>
  entry?.Kind === 'service-defaults' && (entry.Destination !== null || entry.ExternalSNI !== '')

const linkedNames = new ObjectIdentityMemo<ReadonlySet<string>>()

/** A wildcard counts for every service, so that a protocol never depends on which instances are registered. */
function links(gateway: TerminatingGateway, service: string): boolean {
  const names = linkedNames.get([gateway], () => new Set(gateway.Services?.map(({ Name }) => foldCase(Name))))
  return names.has('*') || names.has(foldCase(service))
}
