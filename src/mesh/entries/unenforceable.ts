/**
 * Finds the protections that an entry asks for, and that its own other settings keep from being applied. A write may not
 * add one. In an entry that was stored, restored or replicated, the proxy closes what it guards.
 */
import { foldCase } from '#base'
import type { ApiGateway, ConfigEntry, EnvoyExtension, IngressGateway, IngressListener, ServiceDefaults } from '#codec'
import { appliesToProxyKind, parseExtension, targetsOutboundListeners } from '../extensions/parse-extension.ts'
import { findServiceGuard, isRequiredExtension } from '../extensions/required.ts'
import { msgpackToJsonObject } from '../opaque-config.ts'

type ApiListener = NonNullable<ApiGateway['Listeners']>[number]

/** Whether an extension adds an HTTP filter to a sidecar's inbound listener, and has no form for TCP. */
export function filtersInboundHttp({ Name, Arguments }: EnvoyExtension): boolean {
  const configured = { Name, Arguments: msgpackToJsonObject(Arguments ?? {}) }
  const read = parseExtension(configured)
  if ('problems' in read || targetsOutboundListeners(configured)) return false
  if (!appliesToProxyKind(configured, 'connect-proxy')) return false
  const { extension } = read
  if (extension.name === 'builtin/wasm') return extension.arguments.Protocol === 'http'
  if (extension.name === 'builtin/ext-authz') return extension.arguments.Config.HttpService !== null
  return extension.name === 'builtin/lua' || extension.name === 'builtin/http/localratelimit'
}

function findExtensionConflict(extension: EnvoyExtension, service: ServiceDefaults | undefined): string | undefined {
  if (!isRequiredExtension(extension)) return undefined
  if (appliesToProxyKind(extension, 'terminating-gateway')) return 'terminating gateways have no extensions'
  if (service?.Destination && findServiceGuard({ EnvoyExtensions: [extension] })) return 'a Destination has no sidecar'
  const isTcp = foldCase(service?.Protocol ?? '') === 'tcp'
  return isTcp && filtersInboundHttp(extension) ? 'it filters HTTP requests, and Protocol is "tcp"' : undefined
}

const restrictsTls = (min: string, max: string, suites: readonly string[] | null): boolean =>
  [min, max].some((version) => version !== '' && version !== 'TLS_AUTO') || Boolean(suites?.length)

const restrictsIngressTls = (tls: IngressListener['TLS']): boolean =>
  tls !== null && restrictsTls(tls.TLSMinVersion, tls.TLSMaxVersion, tls.CipherSuites)

/** Returns why an ingress gateway must not open a listener. */
export function findIngressListenerConflict(
  { TLS, Listeners }: IngressGateway,
  listener: IngressListener,
): string | undefined {
  const all = [TLS, listener.TLS, ...(listener.Services ?? []).map((service) => service.TLS)]
  if (all.some((tls) => tls?.SDS?.ClusterName || tls?.SDS?.CertResource))
    return 'TLS.SDS cannot be applied: gateways load no certificates from an SDS server'
  if (TLS.Enabled || listener.TLS?.Enabled) return undefined
  // The gateway's settings are defaults for its TLS listeners, beside which another may serve plaintext.
  const isUnused = restrictsIngressTls(TLS) && !Listeners?.some((other) => other.TLS?.Enabled)
  return isUnused || restrictsIngressTls(listener.TLS) ? 'a TLS version or cipher suite needs TLS.Enabled' : undefined
}

/** Returns the cipher suites that all listeners of a port allow; undefined if none of them has a list. */
export function commonCipherSuites(listeners: readonly ApiListener[]): readonly string[] | undefined {
  const [first, ...others] = listeners.flatMap(({ TLS }) => (TLS.CipherSuites?.length ? [TLS.CipherSuites] : []))
  return first?.filter((suite) => others.every((list) => list.includes(suite)))
}

/** Returns why an API gateway must not open the port that these listeners share. */
export function findApiGatewayPortConflict(listeners: readonly ApiListener[]): string | undefined {
  const needsTokens = ({ Override, Default }: ApiListener) => [Override, Default].some((policy) => policy?.JWT)
  if (listeners.some((listener) => listener.Protocol === 'tcp' && needsTokens(listener)))
    return 'a JWT requirement needs Protocol "http"'
  if (listeners.some(({ TLS }) => TLS.Certificates?.length))
    return commonCipherSuites(listeners)?.length === 0 ? 'its listeners have no cipher suite in common' : undefined
  const isRestricted = listeners.some(({ TLS }) => restrictsTls(TLS.MinVersion, TLS.MaxVersion, TLS.CipherSuites))
  return isRestricted ? 'a TLS version or cipher suite needs TLS.Certificates' : undefined
}

/** Lists the protections of a normalized entry that cannot be applied. */
export function* findUnenforceableProtections(entry: ConfigEntry): Generator<string> {
  if (entry.Kind === 'service-defaults' || entry.Kind === 'proxy-defaults') {
    for (const [index, extension] of (entry.EnvoyExtensions ?? []).entries()) {
      const conflict = findExtensionConflict(extension, entry.Kind === 'service-defaults' ? entry : undefined)
      if (conflict) yield `EnvoyExtensions[${index}] is required, but cannot be applied: ${conflict}`
    }
  }
  if (entry.Kind === 'ingress-gateway') {
    for (const listener of entry.Listeners ?? []) {
      const conflict = findIngressListenerConflict(entry, listener)
      if (conflict) yield `port ${listener.Port}: ${conflict}`
    }
  }
  if (entry.Kind === 'api-gateway') {
    for (const listeners of Map.groupBy(
      entry.Listeners ?? [],
      ({ Port, Protocol }) => `${Port}/${Protocol}`,
    ).values()) {
      const conflict = findApiGatewayPortConflict(listeners)
      if (conflict) yield `port ${listeners[0]?.Port}: ${conflict}`
    }
  }
}
