/**
 * Looks up what the cluster's own servers apply in place of a custom resource, for the webhook's warnings. No request
 * leaves the datacenter, and a slow server costs only the warnings.
 *
 * Any pod can post a review, and the controller's token reads everything. A warning must therefore quote no stored entry,
 * and a stored entry is reduced to an outline, so that a comparison cannot confirm a guess of its content.
 */
import { foldCase, isWildcardName, raceWithAbort, SECOND_MS } from '#base'
import {
  clientError,
  effectiveEntriesResource,
  encodePathSegment,
  type HttpClient,
  nonNullList,
  PORT_PROTOCOLS_RESOURCE,
  readControllers,
  readServiceLocations,
  serviceHealthResource,
} from '#client'
import {
  anyConfigEntry,
  type ConfigEntry,
  configEntryFromJson,
  configEntryName,
  type ServiceLocation,
  string,
} from '#codec'
import { findNoEffectOnService, normalizeEntry, withoutOrigin } from '#mesh'
import { RECORD_APIS } from '../../record-apis.ts'
import { type FederationMembersReply, readFederationMembers } from '../federation/trust-api.ts'

const TIMEOUT_MS = SECOND_MS

/** The outlines of one entry before the change; each is undefined if there is none. */
export interface AppliedEntry {
  readonly effective: ConfigEntry | undefined
  readonly federation: ConfigEntry | undefined
  /** Whether an entry that was written with `-local` hides the resource. */
  readonly isHidden: boolean
}

/** What the servers have reported. */
export interface AppliedEntries {
  /** All datacenters, including this one and the members that are unreachable. */
  readonly datacenters: readonly string[]
  /** The names of the clusters that use this datacenter's servers. */
  readonly clusters: readonly string[]
  readonly members: FederationMembersReply | undefined
  readonly byName: ReadonlyMap<string, AppliedEntry>
  readonly proxyDefaults: ConfigEntry | undefined
  /** The entries of the further kind that was requested; empty if they could not be read. */
  readonly related: readonly ConfigEntry[]
  /** The warnings about the settings of the written entry that have no effect on its service. */
  readonly noEffect?: readonly string[]
  /** Where the written entries' services and backends are, by case-folded name; undefined if that is unknown. */
  readonly locations?: ReadonlyMap<string, ServiceLocation> | undefined
  /** The case-folded names of the services that a resolver redirects, which need no instances. */
  readonly redirected?: ReadonlySet<string>
}

/** A service, or a subset of one. */
export interface Backend {
  readonly service: string
  readonly subset: string
}

/** Returns the other services and the subsets to which an entry sends calls within the caller's datacenter. */
export function backendsOf(entry: ConfigEntry): readonly Backend[] {
  const name = configEntryName(entry)
  return destinationsOf(entry)
    .map(({ Service, ServiceSubset }) => ({ service: Service || name, subset: ServiceSubset }))
    .filter(({ service, subset }) => subset !== '' || foldCase(service) !== foldCase(name))
}

function destinationsOf(entry: ConfigEntry): readonly { readonly Service: string; readonly ServiceSubset: string }[] {
  if (entry.Kind === 'service-splitter') return (entry.Splits ?? []).filter(({ Weight }) => Weight > 0)
  if (entry.Kind === 'service-router') return (entry.Routes ?? []).flatMap(({ Destination }) => Destination ?? [])
  if (entry.Kind !== 'service-resolver') return []
  const { Redirect, DefaultSubset } = entry
  if (!Redirect) return [{ Service: '', ServiceSubset: DefaultSubset }]
  return Redirect.Datacenter || Redirect.Peer || Redirect.SamenessGroup ? [] : [Redirect]
}

/** Keeps only an entry's name, its protocol, and the Meta that names the clusters that it comes from. */
function outlineOf(stored: ConfigEntry): ConfigEntry {
  const entry = normalizeEntry(stored)
  const outline = {
    Name: configEntryName(entry),
    ...(entry.Kind === 'service-defaults' && { Protocol: entry.Protocol }),
    ...(entry.Kind === 'proxy-defaults' && { Config: { protocol: entry.Config?.['protocol'] ?? 'tcp' } }),
  }
  const own = withoutOrigin(entry).Meta ?? {}
  const origin = Object.entries(entry.Meta ?? {}).filter(([key]) => !Object.hasOwn(own, key))
  return { ...configEntryFromJson(entry.Kind, outline).entry, Meta: Object.fromEntries(origin) }
}

async function readEntry(client: HttpClient, kind: string, name: string, signal: AbortSignal): Promise<AppliedEntry> {
  const absent = (error: unknown) => {
    if (!clientError.is(error, 'API_STATUS') || error.facts['statusCode'] !== 404) throw error
    return undefined
  }
  const [stored, listed] = await Promise.all([
    client
      .get({ path: `/v1/config/${kind}/${encodePathSegment(name)}`, kind: anyConfigEntry }, { signal })
      .catch(absent),
    client.get(effectiveEntriesResource(kind, name), { signal }),
  ])
  const effective = listed[0]?.Entry
  return {
    effective: effective && outlineOf(effective),
    federation: stored && outlineOf(stored),
    isHidden: listed[0]?.Origin === 'api',
  }
}

async function readPlaces(client: HttpClient, names: readonly string[], written: ConfigEntry, signal: AbortSignal) {
  if (!written.Kind.startsWith('service-') || names.every(isWildcardName)) return {}
  // One list bounds the requests, however many backends a review names.
  const needsOthers = backendsOf(written).some(({ service }) => service !== configEntryName(written))
  const query = needsOthers || names.length > 1 ? {} : { service: configEntryName(written) }
  const [locations, resolvers] = await Promise.all([
    readServiceLocations(client, { query, signal }),
    needsOthers ? client.get(effectiveEntriesResource('service-resolver'), { signal }) : [],
  ])
  const redirected = resolvers.flatMap(({ Entry }) =>
    Entry.Kind === 'service-resolver' && Entry.Redirect ? foldCase(Entry.Name) : [],
  )
  return { locations: new Map(locations.map((each) => [each.Service, each])), redirected: new Set(redirected) }
}

const readNoEffect = (client: HttpClient, entry: ConfigEntry, signal: AbortSignal) =>
  findNoEffectOnService(entry, {
    instances: (service) => client.get(serviceHealthResource(service), { signal }),
    ports: (service) => client.get(PORT_PROTOCOLS_RESOURCE, { query: { service }, signal }),
    serviceDefaults: async (service) => (await readEntry(client, 'service-defaults', service, signal)).effective,
    kubernetesServices: () => client.get(RECORD_APIS.services, { signal }),
  })

/**
 * Reads the entries of one kind with the given names.
 * @returns undefined if the servers do not respond in time, or deny the read
 */
export async function readAppliedEntries(
  connect: () => HttpClient,
  kind: string,
  names: readonly string[],
  relatedKind?: string,
  written?: ConfigEntry,
): Promise<AppliedEntries | undefined> {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  const read = async (client: HttpClient) => {
    const [datacenters, entries, inherited, related, members, controllers, noEffect, places] = await Promise.all([
      client.get({ path: '/v1/catalog/datacenters', kind: nonNullList(string) }, { signal }),
      Promise.all(names.map(async (name) => [name, await readEntry(client, kind, name, signal)] as const)),
      kind === 'service-defaults' ? readEntry(client, 'proxy-defaults', 'global', signal) : undefined,
      relatedKind ? client.get(effectiveEntriesResource(relatedKind), { signal }).catch(() => []) : [],
      // A token without `operator:read` costs only the warnings that need these.
      readFederationMembers(client).catch(() => undefined),
      readControllers(client, { signal }).catch(() => undefined),
      written ? readNoEffect(client, written, signal).catch(() => []) : [],
      written ? readPlaces(client, names, written, signal).catch(() => ({})) : {},
    ])
    const active = members?.Members.flatMap(({ Datacenter, Status }) => (Status === 'active' ? Datacenter : []))
    return {
      datacenters: [...new Set([...datacenters, ...(active ?? [])])].sort(),
      clusters: controllers?.map(({ Cluster }) => Cluster) ?? [],
      members,
      byName: new Map(entries),
      proxyDefaults: inherited?.effective,
      related: related.map(({ Entry }) => Entry),
      noEffect,
      ...places,
    }
  }
  try {
    // A login does not follow the signal of the request that starts it.
    return await raceWithAbort(read(connect()), signal)
  } catch {
    return undefined
  }
}
