/**
 * /v1/internal/entry-ownership: the Kubernetes resources behind one of the federation's entries. The CLI and the web UI
 * read it before an edit. The API accepts every edit, as Consul's clients expect, and only warns.
 */
import { HanseError } from '#base'
import { type ConfigEntry, ConfigEntryQuery, EntryOwnership, EntryResourcesRequest } from '#codec'
import { configEntry } from '#endpoints'
import {
  type EditedEntry,
  EXTERNAL_SOURCE_KUBERNETES,
  EXTERNAL_SOURCE_META_KEY,
  findUndoneEdit,
  isPerDatacenterKind,
  kubernetesOwnerOf,
  presumedResourcesOf,
  SOURCE_DATACENTER_META_KEY,
} from '#mesh'
import { apiError } from '../errors.ts'
import type { ApiRequest } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import { kindAndName } from './config-paths.ts'
import type { RouteContext } from './read-route.ts'

type EntryName = Pick<ConfigEntryQuery, 'Kind' | 'Name'>

function unlessHanseError(error: unknown): undefined {
  if (!(error instanceof HanseError)) throw error
}

/** Reads the federation's entry from the queried datacenter, which may lag, or from the primary. */
async function readEntry({ endpoints }: RouteContext, request: ApiRequest, named: EntryName, inPrimary: boolean) {
  const Datacenter = inPrimary && !isPerDatacenterKind(named.Kind) ? endpoints.primaryDatacenter : request.datacenter
  const query = ConfigEntryQuery.of({ ...named, Datacenter, AllowStale: !inPrimary })
  return (await endpoints.call(configEntry.get, query, request)).Entry
}

/** @param claimed - the owner that the edit names, which counts if the stored entry has none */
async function ownershipOf({ endpoints }: RouteContext, request: ApiRequest, Entry: ConfigEntry | null, claimed = '') {
  const isOwn = isPerDatacenterKind(Entry?.Kind ?? '')
  const PrimaryDatacenter = isOwn ? request.datacenter || endpoints.datacenter : endpoints.primaryDatacenter
  const isOwned = Entry !== null && kubernetesOwnerOf(Entry, PrimaryDatacenter) !== undefined
  if (Entry === null || (!isOwned && claimed === '')) return EntryOwnership.of({ PrimaryDatacenter })
  const Meta = { [EXTERNAL_SOURCE_META_KEY]: EXTERNAL_SOURCE_KUBERNETES, [SOURCE_DATACENTER_META_KEY]: claimed }
  const owned = isOwned ? Entry : { ...Entry, Meta }
  const args = EntryResourcesRequest.of({ Datacenter: request.datacenter, Entry: owned })
  // Consul's servers lack the operation.
  const reply = await endpoints.call(configEntry.listEntryResources, args, request).catch(unlessHanseError)
  const Resources = reply ? reply.Resources : presumedResourcesOf(owned, PrimaryDatacenter)
  return EntryOwnership.of({ Entry, PrimaryDatacenter, Resources })
}

export function entryOwnershipRoute(context: RouteContext): Route {
  const GET = uncachedHandler(async (request) => {
    const { kind: Kind, name: Name } = kindAndName(request)
    if (Kind === '' || Name === '') throw apiError('CONFIG_ENTRY_UNNAMED', {})
    const read = (inPrimary: boolean) => readEntry(context, request, { Kind, Name }, inPrimary)
    const entry = await read(true).catch((error: unknown) => unlessHanseError(error) ?? read(false))
    const ownership = await ownershipOf(context, request, entry, request.query.get('owner') ?? '')
    const Edit = findUndoneEdit(ownership, 'changed') ?? null
    // Without RefusesUnchecked, the CLI of 0.6.0 only warns of an edit that it cannot check.
    return jsonResponse(EntryOwnership.toJson({ ...ownership, Edit, RefusesUnchecked: true }), request.pretty)
  })
  return { pattern: '/v1/internal/entry-ownership/', methods: { GET } }
}

/**
 * Returns the warning for a write that a controller would undo. Call it before the write. It never fails the write, which
 * reports a missing permission or an invalid entry itself.
 *
 * @param edit - returns the entry after the write
 */
export async function findUndoWarnings(
  context: RouteContext,
  request: ApiRequest,
  named: EntryName,
  edit: (stored: ConfigEntry) => EditedEntry,
): Promise<readonly string[]> {
  // A controller marks its own writes.
  if (request.query.has('publish')) return []
  try {
    const stored = await readEntry(context, request, named, false)
    if (stored === null) return []
    const edited = edit(stored)
    const claimed = typeof edited === 'object' ? kubernetesOwnerOf(edited, context.endpoints.primaryDatacenter) : ''
    const undone = findUndoneEdit(await ownershipOf(context, request, stored, claimed), edited)
    return undone ? [`${undone.Reason}${undone.Command && `. Use the resource instead: ${undone.Command}`}`] : []
  } catch (error) {
    return unlessHanseError(error) ?? []
  }
}
