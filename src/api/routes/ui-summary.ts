/**
 * The service summary for Consul's web interface: instance and health check counts.
 */
import type { CheckServiceNode } from '#codec'

/** The service kind of sidecar proxies. */
export const SIDECAR_SERVICE_KIND = 'connect-proxy'

export interface ServiceSummaryInputs {
  readonly instances: readonly CheckServiceNode[]
  /** The sidecars of these instances, whose checks are also counted. */
  readonly sidecars?: readonly CheckServiceNode[]
  /** The `host:port` addresses at which ingress gateways serve the service. */
  readonly ingress?: readonly string[]
}

/** Builds a service summary, with the fields in Consul's order. */
export function summarizeService(
  Name: string,
  { instances, sidecars = [], ingress = [] }: ServiceSummaryInputs,
): object {
  const all = [...instances, ...sidecars]
  // A node check appears with each instance on the node but is counted once.
  const checks = new Map(all.flatMap(({ Checks }) => Checks ?? []).map((one) => [`${one.Node} ${one.CheckID}`, one]))
  const count = (state: string) => [...checks.values()].filter(({ Status }) => Status === state).length
  const PeerName = instances[0]?.Service?.PeerName
  const Kind = instances[0]?.Service?.Kind ?? ''
  return {
    ...(Kind === '' ? {} : { Kind }),
    Name,
    Datacenter: all[0]?.Node?.Datacenter ?? '',
    Tags: distinct(instances.flatMap(({ Service }) => Service?.Tags ?? [])),
    Nodes: distinct(all.map(({ Node }) => Node?.Node ?? '')),
    ExternalSources: distinct(instances.map(({ Service }) => Service?.Meta?.['external-source'] ?? '')),
    InstanceCount: instances.length,
    ChecksPassing: count('passing'),
    ChecksWarning: count('warning'),
    ChecksCritical: count('critical'),
    GatewayConfig: ingress.length === 0 ? {} : { Addresses: ingress },
    TransparentProxy: sidecars.some(({ Service }) => Service?.Proxy.Mode === 'transparent'),
    ConnectNative: instances.some(({ Service }) => Service?.Connect.Native),
    ...(PeerName && { PeerName }),
  }
}

/** Returns the sorted distinct strings, or null for none, as in Consul. */
function distinct(texts: readonly string[]): readonly string[] | null {
  const all = [...new Set(texts)].filter((text) => text !== '').sort()
  return all.length === 0 ? null : all
}
