/**
 * The settings of Destinations and terminating gateways that are valid, but may not do what their author expects. Writes,
 * the admission webhook and `troubleshoot` report them.
 */
import { foldCase } from '#base'
import type { ConfigEntry, ConfigEntryKind, ServiceDefaults, TerminatingGateway } from '#codec'
import { destinationFormOf, HTTPS_PORT } from '../destinations.ts'
import { isL7Protocol } from '../names.ts'

type Link = NonNullable<TerminatingGateway['Services']>[number]

const HTTP_PORT = 80

/** Returns the kind of the other entries that findEgressWarnings() needs; undefined if an entry has no such warnings. */
export function egressCounterpartOf(entry: ConfigEntry): ConfigEntryKind | undefined {
  if (entry.Kind === 'terminating-gateway') return 'service-defaults'
  return entry.Kind === 'service-defaults' && entry.Destination ? 'terminating-gateway' : undefined
}

/** Returns the links of terminating gateways to a Destination. `*` links only registered services. */
export const linksToDestination = (name: string, entries: readonly ConfigEntry[]) =>
  entries.flatMap((each) =>
    each.Kind === 'terminating-gateway'
      ? (each.Services ?? []).flatMap((link) =>
          foldCase(link.Name) === foldCase(name) ? { gateway: each.Name, link } : [],
        )
      : [],
  )

/** Says what a sidecar needs to recognize connections to a Destination. On port 443, TLS is a matter of course. */
export function findMatchWarnings({ Destination, Protocol }: ServiceDefaults): string[] {
  if (!Destination || Destination.Port === HTTPS_PORT || isL7Protocol(foldCase(Protocol))) return []
  const wildcard = Destination.Addresses?.find((each) => destinationFormOf(each) === 'wildcard')
  if (!wildcard) return []
  return [
    `Sidecars match "${wildcard}" on TCP port ${Destination.Port} only by its TLS server name: a wildcard needs TLS from the first byte, unlike PostgreSQL or MySQL`,
  ]
}

/** Says where a gateway's TLS settings do not fit a Destination. */
export function findOriginationWarnings({ Destination }: ServiceDefaults, link: Link): string[] {
  const { Name, CAFile, SNI } = link
  if (!Destination || (CAFile === '' && SNI === '')) return []
  const forms = (Destination.Addresses ?? []).map(destinationFormOf)
  const warnings: string[] = []
  if (SNI !== '' && (forms.includes('wildcard') || forms.filter((form) => form === 'host').length > 1)) {
    warnings.push(
      `The terminating gateway sends and verifies the same SNI for all hosts of "${Name}": omit SNI, and set CAFile`,
    )
  }
  if (Destination.Port === HTTP_PORT && Destination.TargetPort === 0)
    warnings.push(
      `The terminating gateway sends TLS to port ${HTTP_PORT} of "${Name}": set Destination.TargetPort, usually to ${HTTPS_PORT}`,
    )
  return warnings
}

/** Returns the warnings for a written entry. @param others - the entries of the kind that egressCounterpartOf() names */
export function findEgressWarnings(entry: ConfigEntry, others: readonly ConfigEntry[]): string[] {
  if (entry.Kind === 'service-defaults') {
    const ofLinks = linksToDestination(entry.Name, others).flatMap(({ link }) => findOriginationWarnings(entry, link))
    return [...new Set([...findMatchWarnings(entry), ...ofLinks])]
  }
  if (entry.Kind !== 'terminating-gateway') return []
  const byName = new Map(
    others.flatMap((each) => (each.Kind === 'service-defaults' ? [[foldCase(each.Name), each] as const] : [])),
  )
  return (entry.Services ?? []).flatMap((link) => {
    const linked = byName.get(foldCase(link.Name))
    return linked ? findOriginationWarnings(linked, link) : []
  })
}
