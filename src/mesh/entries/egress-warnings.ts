/**
 * The settings of Destinations and terminating gateways that are valid, but may not do what their author expects. Writes,
 * the admission webhook and `troubleshoot` report them.
 */
import { type Defaults, foldCase } from '#base'
import type { ConfigEntry, ConfigEntryKind, ServiceDefaults, TerminatingGateway } from '#codec'
import { destinationFormOf, HTTPS_PORT } from '../destinations.ts'
import { isL7Protocol } from '../names.ts'

/** The options of the generation on which the warnings depend. */
export type EgressDefaults = Pick<Defaults, 'resolvesDestinations' | 'verifiesOriginatedTls'>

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
export function findMatchWarnings({ Destination, Protocol }: ServiceDefaults, defaults: EgressDefaults): string[] {
  if (!Destination || Destination.Port === HTTPS_PORT || isL7Protocol(foldCase(Protocol))) return []
  const first = (form: string) => Destination.Addresses?.find((each) => destinationFormOf(each) === form)
  const [host, wildcard] = [defaults.resolvesDestinations ? undefined : first('host'), first('wildcard')]
  const matched = (address: string) =>
    `Sidecars match "${address}" on TCP port ${Destination.Port} only by its TLS server name`
  return [
    ...(host ? [`${matched(host)}: it needs defaults 0.5 for protocols other than TLS`] : []),
    ...(wildcard ? [`${matched(wildcard)}: a wildcard needs TLS from the first byte, unlike PostgreSQL or MySQL`] : []),
  ]
}

/** Says where a gateway's TLS settings do not fit a Destination. */
export function findOriginationWarnings(
  { Destination }: ServiceDefaults,
  link: Link,
  defaults: EgressDefaults,
): string[] {
  const { Name, CAFile, SNI } = link
  if (!Destination || (CAFile === '' && !(SNI !== '' && defaults.verifiesOriginatedTls))) return []
  const forms = (Destination.Addresses ?? []).map(destinationFormOf)
  const warnings: string[] = []
  if (SNI !== '' && (forms.includes('wildcard') || forms.filter((form) => form === 'host').length > 1)) {
    const fix = defaults.verifiesOriginatedTls ? 'omit SNI, and set CAFile' : 'give each host its own service'
    warnings.push(`The terminating gateway sends and verifies the SNI "${SNI}" for all hosts of "${Name}": ${fix}`)
  }
  if (Destination.Port === HTTP_PORT && Destination.TargetPort === 0)
    warnings.push(
      `The terminating gateway sends TLS to port ${HTTP_PORT} of "${Name}": set Destination.TargetPort, usually to ${HTTPS_PORT}`,
    )
  return warnings
}

/** Says where a gateway's connections to a service are less safe than its settings suggest. */
export function findVerificationWarnings({ Name, CAFile, SNI }: Link, defaults: EgressDefaults): string[] {
  if (defaults.verifiesOriginatedTls || (CAFile === '') === (SNI === '')) return []
  return SNI === ''
    ? [`"${Name}" has CAFile without SNI, so the terminating gateway accepts a certificate for any host: set SNI`]
    : [`"${Name}" has SNI without CAFile, so the terminating gateway sends plaintext: set CAFile`]
}

/** Returns the warnings for a written entry. @param others - the entries of the kind that egressCounterpartOf() names */
export function findEgressWarnings(
  entry: ConfigEntry,
  others: readonly ConfigEntry[],
  defaults: EgressDefaults,
): string[] {
  if (entry.Kind === 'service-defaults') {
    const ofLinks = linksToDestination(entry.Name, others).flatMap(({ link }) =>
      findOriginationWarnings(entry, link, defaults),
    )
    return [...new Set([...findMatchWarnings(entry, defaults), ...ofLinks])]
  }
  if (entry.Kind !== 'terminating-gateway') return []
  const byName = new Map(
    others.flatMap((each) => (each.Kind === 'service-defaults' ? [[foldCase(each.Name), each] as const] : [])),
  )
  return (entry.Services ?? []).flatMap((link) => {
    const linked = byName.get(foldCase(link.Name))
    return [
      ...findVerificationWarnings(link, defaults),
      ...(linked ? findOriginationWarnings(linked, link, defaults) : []),
    ]
  })
}
