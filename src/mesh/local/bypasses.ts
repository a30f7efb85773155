/**
 * The fields of defaults with which a caller could get around intentions. Where the federation denies a caller or requires
 * a JWT, a local entry has them only if the federation's entry has them too.
 */
import { isDeepStrictEqual } from 'node:util'
import { ObjectIdentityMemo } from '#base'
import { type EnvoyExtension, ExposeSettings, normalizeKey, ServiceDefaults, type UpstreamConfig } from '#codec'
import { DESTINATION_NAMESPACE_META_KEY, destinationNamespaceOf } from '../destinations.ts'
import { destinationsOverlap, mayCompete } from '../entries/destination-ranges.ts'
import { parseExtension } from '../extensions/parse-extension.ts'
import { msgpackToJsonObject } from '../opaque-config.ts'
import type { OtherName } from './pod-names.ts'

const parse = ({ Name, Arguments }: EnvoyExtension) => {
  const read = parseExtension({ Name, Arguments: msgpackToJsonObject(Arguments ?? {}) })
  return 'extension' in read ? read.extension : undefined
}

/** Returns an extension that cannot be applied. If it is required, a proxy closes the listeners that it would guard. */
export const disabledExtension = (extension: EnvoyExtension): EnvoyExtension => ({
  ...extension,
  // The other arguments still select the proxies and listeners.
  Arguments: { ...extension.Arguments, DisabledByHanse: true },
})

/** Other extensions add their filter after those that enforce intentions, so a denied request never reaches it. */
function withoutBypass(extension: EnvoyExtension): EnvoyExtension {
  const parsed = parse(extension)
  if (parsed?.name === 'builtin/ext-authz' && !['', 'BeforeLast'].includes(parsed.arguments.InsertOptions.Location)) {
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

type Plaintext = Pick<ServiceDefaults, 'MutualTLSMode' | 'Expose'>

/** Returns the fields of an entry that admit callers without mTLS, limited to what another entry admits. */
export function limitedPlaintext({ MutualTLSMode, Expose }: Plaintext, limit: Plaintext | undefined): Plaintext {
  const exposed = limit?.Expose ?? ExposeSettings.of()
  const isOpener = MutualTLSMode === 'permissive' && limit?.MutualTLSMode !== MutualTLSMode
  return {
    // Without a mode of its own, a service has that of proxy-defaults.
    MutualTLSMode: isOpener || limit?.MutualTLSMode === 'strict' ? 'strict' : MutualTLSMode,
    Expose: {
      Checks: Expose.Checks && exposed.Checks,
      Paths: Expose.Paths?.filter((each) => isAmong(exposed.Paths, each)) ?? null,
    },
  }
}

/** Returns a local entry with only those bypasses that the federation's entry has. */
export function withoutBypasses(local: ServiceDefaults, federation: ServiceDefaults | undefined): ServiceDefaults {
  const { UpstreamConfig: upstreams, EnvoyExtensions } = local
  const listeners = upstreamsOf(federation).map((each) => each.EnvoyListenerJSON)
  // A listener of its own could pass any connection to the application.
  const withoutListener = (each: UpstreamConfig) =>
    listeners.includes(each.EnvoyListenerJSON) ? each : { ...each, EnvoyListenerJSON: '' }
  return {
    ...local,
    ...limitedPlaintext(local, federation),
    UpstreamConfig: upstreams && {
      Overrides: upstreams.Overrides?.map(withoutListener) ?? null,
      Defaults: upstreams.Defaults && withoutListener(upstreams.Defaults),
    },
    EnvoyExtensions:
      EnvoyExtensions?.map((each) => (isAmong(federation?.EnvoyExtensions, each) ? each : withoutBypass(each))) ?? null,
  }
}

/** A restricted service that has some of the same pods, with its entry in the federation. */
export interface Guard extends OtherName {
  readonly entry: ServiceDefaults | undefined
}

/**
 * Like withoutBypasses(), for the intentions of another name of the pods. The federation's entry of either name can
 * permit a bypass. A setting that acts only on other ports is none, but a listener can forward to any port.
 */
export function withoutBypassesOf(
  { entry, sharesPort, exposedPorts }: Guard,
  local: ServiceDefaults,
  federation: ServiceDefaults | undefined,
): ServiceDefaults {
  const both = [federation ?? [], entry ?? []].flat()
  const isModeFree = !sharesPort || entry?.MutualTLSMode === 'permissive'
  const paths = local.Expose.Paths?.filter(({ LocalPathPort }) => !exposedPorts.includes(LocalPathPort)) ?? []
  const filters = local.EnvoyExtensions?.filter(({ Name }) => !sharesPort && Name === 'builtin/ext-authz') ?? []
  const limit = ServiceDefaults.of({
    MutualTLSMode: isModeFree ? local.MutualTLSMode : (federation?.MutualTLSMode ?? ''),
    Expose: {
      Checks: !sharesPort || both.some(({ Expose }) => Expose.Checks),
      Paths: [...paths, ...both.flatMap(({ Expose }) => Expose.Paths ?? [])],
    },
    UpstreamConfig: { Defaults: null, Overrides: both.flatMap(upstreamsOf) },
    EnvoyExtensions: [...filters, ...both.flatMap(({ EnvoyExtensions }) => EnvoyExtensions ?? [])],
  })
  return withoutBypasses(local, limit)
}

const competitors = new ObjectIdentityMemo<readonly ServiceDefaults[]>()
const overlaps = new ObjectIdentityMemo<boolean>()

/**
 * Returns the first rival in `all` whose Destination overlaps with an entry's. A wider address is a bypass too, because a denied
 * caller's sidecar lacks the more specific one.
 */
export const findOverlappingRival = (
  entry: ServiceDefaults,
  all: readonly ServiceDefaults[],
  isRival: (other: ServiceDefaults) => boolean,
): ServiceDefaults | undefined =>
  competitors
    .get([all, entry], () => all.filter((each) => mayCompete(entry, each)))
    .find((each) => isRival(each) && overlaps.get([entry, each], () => destinationsOverlap(entry, each)))

/** Returns an entry that has another's Destination, confined to a namespace if either of them is. */
export function withDestinationOf(entry: ServiceDefaults, other: ServiceDefaults | undefined): ServiceDefaults {
  const namespace = other?.Destination ? destinationNamespaceOf(other) : ''
  const Meta = namespace === '' ? entry.Meta : { ...entry.Meta, [DESTINATION_NAMESPACE_META_KEY]: namespace }
  return { ...entry, Meta, Destination: other?.Destination ?? null }
}
