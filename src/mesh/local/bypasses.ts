/**
 * The fields of defaults with which a caller could get around intentions. Where the federation denies a caller or requires
 * a JWT, a local entry has them only if the federation's entry has them too.
 */
import { isDeepStrictEqual } from 'node:util'
import { canonicalHost, ObjectIdentityMemo } from '#base'
import { type EnvoyExtension, ExposeSettings, normalizeKey, type ServiceDefaults, type UpstreamConfig } from '#codec'
import { parseExtension } from '../extensions/parse-extension.ts'
import { msgpackToJsonObject } from '../opaque-config.ts'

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

const destinationsOf = ({ Destination }: ServiceDefaults): readonly string[] =>
  Destination?.Addresses?.map((address) => `${canonicalHost(address)} ${Destination.Port}`) ?? []

const indexes = new ObjectIdentityMemo<ReadonlyMap<string, readonly { readonly entry: ServiceDefaults }[]>>()

/** Returns those of `all` that have one of an entry's external addresses. */
export function entriesWithSameDestination(entry: ServiceDefaults, all: readonly ServiceDefaults[]) {
  const index = indexes.get([all], () =>
    Map.groupBy(
      all.flatMap((each) => destinationsOf(each).map((address) => ({ address, entry: each }))),
      ({ address }) => address,
    ),
  )
  return destinationsOf(entry).flatMap((address) => index.get(address)?.map((each) => each.entry) ?? [])
}
