/**
 * Generates all xDS resources for one Envoy: renders its proxy config, then applies Envoy-specific settings,
 * escape-hatch overrides and extensions.
 *
 * An invalid setting disables only the resources that it affects, and is reported as a problem.
 */
import { errorMessageOf } from '#base'
import type { InboundService, ProxyConfig } from '#mesh'
import { mergeInboundPortGroups } from './additional-inbound-groups.ts'
import { withDenialLogs } from './denials/denial-logs.ts'
import { gatewayExtensionContext, sidecarExtensionContext, withExtensions } from './extensions/apply.ts'
import { withIssuerChecks } from './issuer-checks.ts'
import { tryParseJsonObject } from './resources/access-logs.ts'
import { withEscapeHatches } from './resources/escape-hatches.ts'
import type { ProxyResources } from './resources/kinds.ts'
import { type ListenerSettings, withListenerSettings } from './resources/listener-settings.ts'
import { renderBaseResources } from './resources/render.ts'
import type { RenderContext } from './resources/render-context.ts'
import { buildDefaultTracing, effectiveAccessLogSettings, type TelemetryDefaults } from './resources/telemetry.ts'
import { withAlternateSecretPaths, withSafeFileWatches } from './resources/tls/certificate-files.ts'
import { withHybridKeyExchange } from './resources/tls/key-exchange.ts'

/** Returns the desired resources for an Envoy. */
export function renderDesiredResources(
  proxyConfig: ProxyConfig,
  context: RenderContext,
  telemetry?: TelemetryDefaults,
): ProxyResources {
  for (const what of 'Unsupported' in proxyConfig ? proxyConfig.Unsupported : []) {
    context.onProblem({ kind: 'listeners', names: [], reason: `not supported: ${what}` })
  }
  const tracer = buildDefaultTracing(proxyConfig, telemetry)
  const settings = {
    ...settingsOf(proxyConfig, context),
    accessLogs: effectiveAccessLogSettings(proxyConfig, telemetry),
    meshTracing: tracer?.tracing,
  }
  const resources = withHybridKeyExchange(customized(proxyConfig, settings, context), context.envoy)
  return tracer ? { ...resources, clusters: [...resources.clusters, tracer.cluster] } : resources
}

/**
 * Returns the resources without access logs, tracing and optional extensions, none of which affect security. These
 * resources are the fallback after a NACK, because one of the omitted features may have caused the NACK.
 */
export function renderFallbackResources(proxyConfig: ProxyConfig, context: RenderContext): ProxyResources {
  const settings = {
    accessLogs: { ...proxyConfig.AccessLogs, Enabled: false },
    maxHeadersKb: maxHeadersKb(proxyConfig),
  }
  if (proxyConfig.Kind !== 'connect-proxy') {
    const required = 'Extensions' in proxyConfig ? withRequiredOnly(proxyConfig) : proxyConfig
    return withAlternateSecretPaths(customized(required, settings, context))
  }
  const [first, ...others] = proxyConfig.Services
  return customized(
    { ...proxyConfig, Services: [withRequiredOnly(first), ...others.map(withRequiredOnly)] },
    settings,
    context,
  )
}

const withRequiredOnly = <T extends Pick<InboundService, 'Extensions'>>(config: T): T => ({
  ...config,
  Extensions: config.Extensions.filter(({ Required }) => Required),
})

function customized(proxyConfig: ProxyConfig, settings: ListenerSettings, context: RenderContext): ProxyResources {
  const resources = withUserSettings(proxyConfig, settings, context)
  // Denial logs are kept even in the fallback after a NACK, because removing a listener-level access log would drain
  // all of the listener's filter chains.
  const logged = context.envoy.reports ? withDenialLogs(proxyConfig, resources) : resources
  return withIssuerChecks(proxyConfig, logged, context.envoy)
}

function withUserSettings(
  proxyConfig: ProxyConfig,
  settings: ListenerSettings,
  context: RenderContext,
): ProxyResources {
  const resources = withSafeFileWatches(renderBaseResources(proxyConfig), context.envoy)
  const listeners = resources.listeners.map((listener) => withListenerSettings(listener, settings))
  if (proxyConfig.Kind !== 'connect-proxy') {
    if (!('Extensions' in proxyConfig)) return { ...resources, listeners }
    return withExtensions(gatewayExtensionContext(proxyConfig), { ...resources, listeners }, context)
  }
  const { publicListener, ...overridden } = withEscapeHatches(proxyConfig, { ...resources, listeners }, context)
  const extended = withExtensions(sidecarExtensionContext(proxyConfig, publicListener), overridden, context)
  return mergeInboundPortGroups(proxyConfig, extended, settings, context)
}

const TRACING = 'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager.Tracing'
/** The highest request header size limit that Envoy accepts. */
const MAX_HEADERS_KB = 8_192

const maxHeadersKb = ({ Config }: ProxyConfig) =>
  Math.min(Math.trunc(Number(Config['max_request_headers_kb'])) || 0, MAX_HEADERS_KB)

function settingsOf(proxyConfig: ProxyConfig, { messages, onProblem }: RenderContext): ListenerSettings {
  const { AccessLogs, Config } = proxyConfig
  const tracing = Config['envoy_listener_tracing_json']
  const settings = { accessLogs: AccessLogs, maxHeadersKb: maxHeadersKb(proxyConfig) }
  if (AccessLogs.JSONFormat !== '' && !tryParseJsonObject(AccessLogs.JSONFormat)) {
    onProblem({
      kind: 'listeners',
      names: [],
      reason: 'AccessLogs.JSONFormat is not a JSON object: using the default log format',
    })
  }
  if (typeof tracing !== 'string' || tracing === '') return settings
  try {
    return { ...settings, tracing: messages.read(TRACING, tracing) }
  } catch (error) {
    onProblem({ kind: 'listeners', names: [], reason: `envoy_listener_tracing_json: ${errorMessageOf(error)}` })
    return settings
  }
}
