/**
 * Looks up what the cluster's own servers apply in place of a custom resource, for the webhook's warnings. No request
 * leaves the datacenter, and a slow server costs only the warnings.
 *
 * Any pod can post a review, and the controller's token reads everything. A warning must therefore quote no stored entry,
 * and a stored entry is reduced to an outline, so that a comparison cannot confirm a guess of its content.
 */
import { isWildcardName, raceWithAbort, SECOND_MS } from '#base'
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
import { anyConfigEntry, type ConfigEntry, configEntryFromJson, configEntryName, string } from '#codec'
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
  /** For intentions, the datacenters that have the destination; undefined if that is unknown. */
  readonly datacenters: readonly string[] | undefined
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
  const isDestination = kind === 'service-intentions' && !isWildcardName(name)
  const [stored, listed, locations] = await Promise.all([
    client
      .get({ path: `/v1/config/${kind}/${encodePathSegment(name)}`, kind: anyConfigEntry }, { signal })
      .catch(absent),
    client.get(effectiveEntriesResource(kind, name), { signal }),
    isDestination
      ? readServiceLocations(client, { query: { service: name }, signal }).catch(() => undefined)
      : undefined,
  ])
  const effective = listed[0]?.Entry
  return {
    effective: effective && outlineOf(effective),
    federation: stored && outlineOf(stored),
    isHidden: listed[0]?.Origin === 'api',
    datacenters: locations?.flatMap(({ Datacenters }) => Datacenters ?? []),
  }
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
    const [datacenters, entries, inherited, related, members, controllers, noEffect] = await Promise.all([
      client.get({ path: '/v1/catalog/datacenters', kind: nonNullList(string) }, { signal }),
      Promise.all(names.map(async (name) => [name, await readEntry(client, kind, name, signal)] as const)),
      kind === 'service-defaults' ? readEntry(client, 'proxy-defaults', 'global', signal) : undefined,
      relatedKind ? client.get(effectiveEntriesResource(relatedKind), { signal }).catch(() => []) : [],
      // A token without `operator:read` costs only the warnings that need these.
      readFederationMembers(client).catch(() => undefined),
      readControllers(client, { signal }).catch(() => undefined),
      written ? readNoEffect(client, written, signal).catch(() => []) : [],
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
    }
  }
  try {
    // A login does not follow the signal of the request that starts it.
    return await raceWithAbort(read(connect()), signal)
  } catch {
    return undefined
  }
}
