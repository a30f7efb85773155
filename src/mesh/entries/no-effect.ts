/**
 * The settings of config entries that are valid and stored, but that no proxy applies. Writes and the admission webhook
 * warn of them. They are not rejected, because Consul accepts them and they protect nothing: see unenforceable.ts for
 * those that do. docs/reference/input-checks.md lists the rows.
 */
import { foldCase } from '#base'
import type { ConfigEntry, ConfigEntryKind, ConfigEntryOfKind, ServiceDefaults } from '#codec'
import { isRequiredExtension } from '../extensions/required.ts'
import { filtersInboundHttp } from './unenforceable.ts'

/** Field names, each with a value that is truthy if the field is set in vain. The names contain no text of the user. */
type Fields = Readonly<Record<string, unknown>>

function row<K extends ConfigEntryKind>(kind: K, reason: string, fieldsOf: (entry: ConfigEntryOfKind<K>) => Fields) {
  return (entry: ConfigEntry): string[] => {
    // The cast is safe: `Kind` selects the entry's type.
    const fields = entry.Kind === kind ? fieldsOf(entry as ConfigEntryOfKind<K>) : {}
    const names = Object.keys(fields).filter((name) => fields[name])
    return names.length === 0 ? [] : [`${names.join(', ')} ${names.length > 1 ? 'have' : 'has'} no effect: ${reason}`]
  }
}

const isTcp = ({ Protocol }: { readonly Protocol: string }) => foldCase(Protocol) === 'tcp'

const hasRateLimits = ({ RateLimits }: ServiceDefaults) =>
  RateLimits && Object.values(RateLimits.InstanceLevel).some((each) => (Array.isArray(each) ? each.length : each))

const hasOptionalHttpFilter = ({ EnvoyExtensions }: ServiceDefaults) =>
  EnvoyExtensions?.some((each) => filtersInboundHttp(each) && !isRequiredExtension(each))

const extensionVersions = ({ EnvoyExtensions }: Pick<ServiceDefaults, 'EnvoyExtensions'>): Fields => ({
  'EnvoyExtensions[].ConsulVersion': EnvoyExtensions?.some(({ ConsulVersion }) => ConsulVersion),
})

interface TlsSettings {
  readonly TLSMinVersion?: string
  readonly MinVersion?: string
  readonly CipherSuites: readonly string[] | null
}

const hasUnusedSuites = (tls: TlsSettings | null | undefined) =>
  (tls?.TLSMinVersion ?? tls?.MinVersion) === 'TLSv1_3' && tls?.CipherSuites?.length

const ONLY_TLS_13 = 'the minimum version is TLS 1.3, whose cipher suites are fixed'
const ANY_VERSION = 'the extension applies whatever the version of the servers'

const SETTINGS_WITHOUT_EFFECT = [
  row('exported-services', 'partitions and sameness groups are Consul Enterprise features', ({ Services }) => ({
    'A consumer without Peer': Services?.some(({ Consumers }) => Consumers?.some(({ Peer }) => Peer === '')),
  })),
  row('exported-services', 'a consumer names one peer', ({ Services }) => ({
    'The consumer Peer "*"': Services?.some(({ Consumers }) => Consumers?.some(({ Peer }) => Peer === '*')),
  })),
  // Without an explicit protocol, a port's `appProtocol` or proxy-defaults may select HTTP.
  row('service-defaults', 'Protocol is "tcp", and sidecars see requests only on HTTP and gRPC ports', (entry) => ({
    RateLimits: isTcp(entry) && hasRateLimits(entry),
    LocalRequestTimeoutMs: isTcp(entry) && entry.LocalRequestTimeoutMs,
    'An inbound HTTP filter in EnvoyExtensions': isTcp(entry) && hasOptionalHttpFilter(entry),
  })),
  row('service-defaults', 'the upstream has Protocol "tcp", so set MaxConnections', ({ UpstreamConfig: all }) => ({
    'Limits.MaxConcurrentRequests': [all?.Defaults, ...(all?.Overrides ?? [])].some(
      (each) => each && isTcp(each) && each.Limits?.MaxConcurrentRequests,
    ),
  })),
  row('service-defaults', "a Destination has no sidecar, so set limits in its callers' UpstreamConfig", (entry) => ({
    RateLimits: entry.Destination && hasRateLimits(entry),
    MaxInboundConnections: entry.Destination && entry.MaxInboundConnections,
    LocalRequestTimeoutMs: entry.Destination && entry.LocalRequestTimeoutMs,
    'An inbound HTTP filter in EnvoyExtensions': entry.Destination && hasOptionalHttpFilter(entry),
  })),
  row('service-defaults', 'the first item with a name applies', ({ RateLimits }) => ({
    'A repeated name in Callers': [RateLimits?.InstanceLevel, ...(RateLimits?.InstanceLevel.Routes ?? [])]
      .map((each) => each?.Callers?.map(({ Name }) => Name) ?? [])
      .some((names) => new Set(names).size < names.length),
  })),
  row('service-intentions', 'a deny permission denies requests with or without a token', ({ Sources }) => ({
    'Sources[].Permissions[].JWT': Sources?.some((source) =>
      source?.Permissions?.some((each) => each?.Action === 'deny' && each.JWT),
    ),
  })),
  row('service-defaults', ANY_VERSION, extensionVersions),
  row('proxy-defaults', ANY_VERSION, extensionVersions),
  row('proxy-defaults', 'callers fail over in the order of the service-resolver', ({ FailoverPolicy }) => ({
    FailoverPolicy: FailoverPolicy?.Mode || FailoverPolicy?.Regions?.length,
  })),
  row('proxy-defaults', 'the modes are "failover" and "none"', ({ PrioritizeByLocality }) => ({
    'PrioritizeByLocality.Mode': !['', 'failover', 'none'].includes(PrioritizeByLocality?.Mode ?? ''),
  })),
  row('mesh', 'Envoy accepts a route before its cluster exists', ({ ValidateClusters }) => ({ ValidateClusters })),
  row('mesh', ONLY_TLS_13, ({ TLS }) => ({
    'TLS.Incoming.CipherSuites': hasUnusedSuites(TLS?.Incoming),
    'TLS.Outgoing.CipherSuites': hasUnusedSuites(TLS?.Outgoing),
  })),
  row('ingress-gateway', ONLY_TLS_13, ({ TLS, Listeners }) => ({
    'TLS.CipherSuites': hasUnusedSuites(TLS) || Listeners?.some((each) => hasUnusedSuites(each.TLS)),
  })),
  row('ingress-gateway', 'the listener has Protocol "tcp", so the gateway sees no requests', ({ Listeners }) => {
    const services = (Listeners ?? []).flatMap((each) => (!each.Protocol || isTcp(each) ? (each.Services ?? []) : []))
    const isUsed = (modifiers: object | null) =>
      Object.values(modifiers ?? {}).some((each) => Object.keys(each ?? {}).length)
    return {
      RequestHeaders: services.some(({ RequestHeaders }) => isUsed(RequestHeaders)),
      ResponseHeaders: services.some(({ ResponseHeaders }) => isUsed(ResponseHeaders)),
      MaxConcurrentRequests: services.some(({ MaxConcurrentRequests }) => MaxConcurrentRequests),
    }
  }),
  row('api-gateway', ONLY_TLS_13, ({ Listeners }) => ({
    'TLS.CipherSuites': Listeners?.some(({ TLS }) => hasUnusedSuites(TLS)),
  })),
]

/** Returns one warning for each reason why settings of an entry have no effect. */
export const findNoEffectWarnings = (entry: ConfigEntry): string[] =>
  SETTINGS_WITHOUT_EFFECT.flatMap((warningsOf) => warningsOf(entry))
