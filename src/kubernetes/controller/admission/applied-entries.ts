/**
 * Looks up what the cluster's own servers apply in place of a custom resource, for the webhook's warnings. No request
 * leaves the datacenter, and a slow server costs only the warnings.
 */
import { raceWithAbort, SECOND_MS } from '#base'
import { effectiveEntriesResource, encodePathSegment, type HttpClient, lacksLocalEntries, nonNullList } from '#client'
import { anyConfigEntry, type ConfigEntry, string } from '#codec'
import { normalizeEntry } from '#mesh'

const TIMEOUT_MS = SECOND_MS

/** The versions of one entry before the change; each is undefined if there is none. */
export interface AppliedEntry {
  readonly effective: ConfigEntry | undefined
  readonly federation: ConfigEntry | undefined
  /** Whether an entry that was written with `-local` hides the resource. */
  readonly isHidden: boolean
}

/** What the servers have reported. */
export interface AppliedEntries {
  readonly hasOtherDatacenters: boolean
  readonly byName: ReadonlyMap<string, AppliedEntry>
  readonly proxyDefaults: ConfigEntry | undefined
  /** The entries of the further kind that was requested; empty if they could not be read. */
  readonly related: readonly ConfigEntry[]
}

async function readEntry(client: HttpClient, kind: string, name: string, signal: AbortSignal): Promise<AppliedEntry> {
  const absent = (error: unknown) => {
    if (!lacksLocalEntries(error)) throw error
    return undefined
  }
  const [stored, listed] = await Promise.all([
    client
      .get({ path: `/v1/config/${kind}/${encodePathSegment(name)}`, kind: anyConfigEntry }, { signal })
      .catch(absent),
    client.get(effectiveEntriesResource(kind, name), { signal }).catch(absent),
  ])
  const effective = listed ? listed[0]?.Entry : stored
  return {
    effective: effective && normalizeEntry(effective),
    federation: stored && normalizeEntry(stored),
    isHidden: listed?.[0]?.Origin === 'api',
  }
}

/** Reads the entries of one kind with the given names. @returns undefined if the servers do not respond in time */
export async function readAppliedEntries(
  connect: () => HttpClient,
  kind: string,
  names: readonly string[],
  relatedKind?: string,
): Promise<AppliedEntries | undefined> {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  const read = async (client: HttpClient) => {
    const [datacenters, entries, inherited, related] = await Promise.all([
      client.get({ path: '/v1/catalog/datacenters', kind: nonNullList(string) }, { signal }),
      Promise.all(names.map(async (name) => [name, await readEntry(client, kind, name, signal)] as const)),
      kind === 'service-defaults' ? readEntry(client, 'proxy-defaults', 'global', signal) : undefined,
      relatedKind ? client.get(effectiveEntriesResource(relatedKind), { signal }).catch(() => []) : [],
    ])
    return {
      hasOtherDatacenters: datacenters.length > 1,
      byName: new Map(entries),
      proxyDefaults: inherited?.effective,
      related: related.map(({ Entry }) => Entry),
    }
  }
  try {
    // A login does not follow the signal of the request that starts it.
    return await raceWithAbort(read(connect()), signal)
  } catch {
    return undefined
  }
}
