/**
 * Keeps the Envoy extensions that a Consul secondary does not know out of its replicas, because one entry that it rejects
 * stops its replication. A proxy may run without an optional extension, but must not serve without a required one.
 */
import { foldCase } from '#base'
import { type ConfigEntry, EnvoyExtension, isExtensionInvalidIn, selectsApiGateways } from '#codec'
import { isL7Protocol, isRequiredExtension, targetsOutboundListeners } from '#mesh'

const REJECT_REQUESTS =
  'function envoy_on_request(handle) handle:respond({[":status"] = "503"}, "a required extension needs a newer Consul") end'

/** Lists the extensions of an entry that a Consul version would find invalid. */
export const findInvalidExtensions = (version: string, entry: ConfigEntry): readonly EnvoyExtension[] =>
  (('EnvoyExtensions' in entry && entry.EnvoyExtensions) || []).filter((each) => isExtensionInvalidIn(version, each))

const guardsTraffic = (each: EnvoyExtension) => isRequiredExtension(each) && each.Name !== 'builtin/otel-access-logging'

function substitutesFor(extension: EnvoyExtension, isHttp: boolean): readonly EnvoyExtension[] {
  if (!guardsTraffic(extension) || selectsApiGateways(extension)) return []
  // Lua cannot reject TCP connections, so a substitute would open the service. The extension itself stops replication,
  // also of later denies, which only an explicit `Required` justifies.
  if (!isHttp) return extension.Required ? [extension] : []
  const Listener = targetsOutboundListeners(extension) ? 'outbound' : 'inbound'
  const Arguments = { ProxyType: 'connect-proxy', Listener, Script: REJECT_REQUESTS }
  return [EnvoyExtension.of({ Name: 'builtin/lua', Required: true, Arguments })]
}

/** Sets `Required` on each extension that is required by default, because Consul's proxies would fail open. */
export function withExplicitRequired(entry: ConfigEntry): ConfigEntry {
  if (!('EnvoyExtensions' in entry) || !entry.EnvoyExtensions?.length) return entry
  return {
    ...entry,
    EnvoyExtensions: entry.EnvoyExtensions.map((each) => ({ ...each, Required: isRequiredExtension(each) })),
  }
}

/** Removes or replaces the invalid extensions, and omits each API gateway that loses a required extension. */
export function withoutInvalidExtensions(version: string, entries: readonly ConfigEntry[]): readonly ConfigEntry[] {
  const closed = new Set(
    entries
      .filter((entry) => findInvalidExtensions(version, entry).filter(selectsApiGateways).some(guardsTraffic))
      .map((entry) => (entry.Kind === 'service-defaults' ? foldCase(entry.Name) : undefined)),
  )
  const areAllClosed = closed.has(undefined)
  return entries.flatMap((entry): ConfigEntry[] => {
    if (entry.Kind === 'api-gateway' || entry.Kind === 'bound-api-gateway')
      return areAllClosed || closed.has(foldCase(entry.Name)) ? [] : [entry]
    if (!('EnvoyExtensions' in entry) || !entry.EnvoyExtensions?.length) return [entry]
    const isHttp = entry.Kind === 'service-defaults' && isL7Protocol(entry.Protocol)
    const EnvoyExtensions = entry.EnvoyExtensions.flatMap((each) =>
      isExtensionInvalidIn(version, each) ? substitutesFor(each, isHttp) : [each],
    )
    return [{ ...entry, EnvoyExtensions }]
  })
}
