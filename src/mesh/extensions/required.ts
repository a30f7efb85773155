/**
 * Decides which Envoy extensions are required, and finds those that nothing applies. The traffic that a required
 * extension targets must not pass without it.
 */
import { EnvoyExtension, type NodeService, newDecodeProblems } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { msgpackToJsonObject } from '../opaque-config.ts'
import type { ProxyExtension } from '../proxy-config/types.ts'
import { extensionAffectedDirections, type ListenerDirection } from './direction.ts'
import { appliesToProxyKind, parseExtension } from './parse-extension.ts'

/**
 * The `StatusOnError` with which a user lets calls pass an unavailable authorization service. `Required = false` cannot
 * express that, because the API returns it for an omitted field too.
 */
const ALLOWS_ON_ERROR = 200

/** Whether an extension has `Required`, or is an authorization check whose user has not chosen to fail open. */
export function isRequiredExtension({ Name, Required, Arguments }: EnvoyExtension): boolean {
  if (Required || Name !== 'builtin/ext-authz') return Required
  const read = parseExtension({ Name, Arguments: msgpackToJsonObject(Arguments ?? {}) })
  const parsed = 'extension' in read ? read.extension : undefined
  return parsed?.name !== Name || parsed.arguments.Config.StatusOnError !== ALLOWS_ON_ERROR
}

export const toProxyExtension = (extension: EnvoyExtension): ProxyExtension => ({
  Name: extension.Name,
  Required: isRequiredExtension(extension),
  Arguments: msgpackToJsonObject(extension.Arguments ?? {}),
  EnvoyVersion: extension.EnvoyVersion,
})

/** Decodes the extensions of a proxy's registration. */
export function registeredExtensions({ Proxy: { EnvoyExtensions } }: NodeService): readonly EnvoyExtension[] {
  const options = { unknownKeys: 'skip' as const, problems: newDecodeProblems() }
  return (EnvoyExtensions ?? []).map((each) => EnvoyExtension.fromJson(each, '', options))
}

/** Returns the first required extension for the traffic in one direction. */
export const findRequiredExtension = (extensions: readonly ProxyExtension[], direction: ListenerDirection) =>
  extensions.find((each) => each.Required && extensionAffectedDirections(each).includes(direction))

/**
 * Returns the first extension among a service's defaults that calls to it must pass. Without an Envoy sidecar, the
 * service must get no call.
 */
export function findServiceGuard(
  entry: { readonly EnvoyExtensions: readonly EnvoyExtension[] | null } | undefined,
): ProxyExtension | undefined {
  const kinds = ['connect-proxy', 'terminating-gateway']
  const own = (entry?.EnvoyExtensions ?? []).filter((each) => kinds.some((kind) => appliesToProxyKind(each, kind)))
  return findRequiredExtension(own.map(toProxyExtension), 'inbound')
}

/**
 * Returns why an ingress, API or terminating gateway must serve nothing: it would skip a required extension. Those of its
 * registration and its service-defaults are meant for it whatever their `ProxyType`, which is easy to forget.
 */
export function findSkippedGatewayExtension(source: ConfigEntrySource, gateway: NodeService): string | undefined {
  const { Kind, Service } = gateway
  const meant = [
    ...(source.get('proxy-defaults', 'global')?.EnvoyExtensions ?? []).filter((each) => appliesToProxyKind(each, Kind)),
    ...(source.get('service-defaults', Service)?.EnvoyExtensions ?? []),
    ...registeredExtensions(gateway),
  ]
  const hasExtensions = Kind === 'api-gateway'
  const skipped = meant.filter((each) => !(hasExtensions && appliesToProxyKind(each, Kind))).map(toProxyExtension)
  const found = findRequiredExtension(skipped, 'inbound') ?? findRequiredExtension(skipped, 'outbound')
  const cause = hasExtensions ? ' without ProxyType "api-gateway"' : ''
  return found && `required extension "${found.Name}"${cause}, so the gateway serves nothing`
}

/** Lists the reasons why a built-in sidecar, which has no extensions, closes traffic. */
export const findBuiltInClosures = (extensions: readonly ProxyExtension[]): readonly string[] =>
  (['inbound', 'outbound'] as const).flatMap((direction) => {
    const found = findRequiredExtension(extensions, direction)
    return found ? `required extension "${found.Name}" needs Envoy, so all ${direction} calls fail` : []
  })
