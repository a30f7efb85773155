/**
 * The fields of defaults with which a caller could get around intentions. Where the federation denies a caller or requires
 * a JWT, a local entry has them only if the federation's entry has them too.
 */
import { isDeepStrictEqual } from 'node:util'
import { canonicalHost } from '#base'
import { type EnvoyExtension, ExposeSettings, normalizeKey, type ServiceDefaults, type UpstreamConfig } from '#codec'
import { parseExtension } from '../extensions/parse-extension.ts'
import { msgpackToJsonObject } from '../opaque-config.ts'

const parse = ({ Name, Arguments }: EnvoyExtension) => {
  const read = parseExtension({ Name, Arguments: msgpackToJsonObject(Arguments ?? {}) })
  return 'extension' in read ? read.extension : undefined
}

/** Returns an extension that cannot be applied. If it is required, a proxy closes the listeners that it would guard. */
export const disabledExtension = (extension: EnvoyExtension): EnvoyExtension => ({ ...extension, Arguments: null })

/** Other extensions add their filter after those that enforce intentions, so a denied request never reaches it. */
function withoutBypass(extension: EnvoyExtension): EnvoyExtension {
  const parsed = parse(extension)
  if (parsed?.name === 'builtin/ext-authz' && !['', 'Last'].includes(parsed.arguments.InsertOptions.Location)) {
    const others = Object.entries(extension.Arguments ?? {}).filter(([key]) => normalizeKey(key) !== 'insertoptions')
    return { ...extension, Arguments: Object.fromEntries(others) }
  }
  const patches = parsed?.name === 'builtin/property-override' ? (parsed.arguments.Patches ?? []) : []
  const isUnsafe = patches.some(
    ({ ResourceFilter: { ResourceType, TrafficDirection } }) =>
      ResourceType === 'listener' || (ResourceType === 'route' && TrafficDirection === 'inbound'),
  )
  return isUnsafe ? disabledExtension(extension) : extension
}

const upstreamsOf = (entry: ServiceDefaults | undefined): readonly UpstreamConfig[] =>
  [entry?.UpstreamConfig?.Defaults ?? [], entry?.UpstreamConfig?.Overrides ?? []].flat()

const isAmong = <T>(items: readonly T[] | null | undefined, item: T): boolean =>
  items?.some((each) => isDeepStrictEqual(each, item)) === true

/** Returns a local entry with only those bypasses that the federation's entry has. */
export function withoutBypasses(local: ServiceDefaults, federation: ServiceDefaults | undefined): ServiceDefaults {
  const { MutualTLSMode, Expose, UpstreamConfig: upstreams, EnvoyExtensions } = local
  const exposed = federation?.Expose ?? ExposeSettings.of()
  const listeners = upstreamsOf(federation).map((each) => each.EnvoyListenerJSON)
  // A listener of its own could pass any connection to the application.
  const withoutListener = (each: UpstreamConfig) =>
    listeners.includes(each.EnvoyListenerJSON) ? each : { ...each, EnvoyListenerJSON: '' }
  const isPermitted = MutualTLSMode !== 'permissive' || federation?.MutualTLSMode === MutualTLSMode
  return {
    ...local,
    MutualTLSMode: isPermitted ? MutualTLSMode : 'strict',
    Expose: {
      Checks: Expose.Checks && exposed.Checks,
      Paths: Expose.Paths?.filter((each) => isAmong(exposed.Paths, each)) ?? null,
    },
    UpstreamConfig: upstreams && {
      Overrides: upstreams.Overrides?.map(withoutListener) ?? null,
      Defaults: upstreams.Defaults && withoutListener(upstreams.Defaults),
    },
    EnvoyExtensions:
      EnvoyExtensions?.map((each) => (isAmong(federation?.EnvoyExtensions, each) ? each : withoutBypass(each))) ?? null,
  }
}

/** Whether two entries send the callers of one external address to different services. */
export const sharesDestination = ({ Destination: a }: ServiceDefaults, { Destination: b }: ServiceDefaults): boolean =>
  a !== null &&
  a.Port === b?.Port &&
  (a.Addresses ?? []).some((address) => b.Addresses?.some((each) => canonicalHost(each) === canonicalHost(address)))
