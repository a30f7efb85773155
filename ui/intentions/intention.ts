/**
 * The draft type that the intention editor uses, and helpers to read and write intentions.
 */
import { requireLastingIntention } from '../parts/kubernetes.tsx'
import { pageUrl } from '../parts/router.ts'
import { apiObjectExists, apiPath, apiRequest, withQueryParams } from '../server/request.ts'
import type { Intention, IntentionPermission } from '../server/responses.ts'
import { type NamespaceLookup, parseNamespaceWildcard, serviceLabel } from './namespaces.ts'

const ALL = '/v1/connect/intentions'

/** The user-editable fields of an intention. */
export interface IntentionDraft {
  readonly source: string
  /** The source service's datacenter; empty to match any datacenter. */
  readonly sourceDatacenter: string
  readonly destination: string
  /** "requests" means L7: the first matching permission decides each request. */
  readonly action: 'allow' | 'deny' | 'requests'
  readonly permissions: readonly IntentionPermission[]
  readonly description: string
}

/** Creates a draft from an existing or new intention. */
export function toIntentionDraft(intention: Partial<Intention>): IntentionDraft {
  const {
    SourceName = '',
    SourcePeer,
    SourceDatacenter = '',
    DestinationName = '',
    Action,
    Permissions,
    Description = '',
  } = intention
  const permissions = Permissions ?? []
  return {
    source: sourceParameter(SourceName, SourcePeer),
    sourceDatacenter: SourceDatacenter,
    destination: DestinationName,
    action: permissions.length > 0 ? 'requests' : Action === 'deny' ? 'deny' : 'allow',
    permissions,
    description: Description,
  }
}

/** Without its peer, a source would select the intention of the local service with the same name. */
export const sourceParameter = (name: string, peer: string | undefined): string =>
  peer ? `peer:${peer}/${name}` : name

type Callers = Pick<IntentionDraft, 'source' | 'sourceDatacenter' | 'destination'>

/** The API path of one intention. */
export function intentionApiPath(datacenter: string, { source, sourceDatacenter, destination }: Callers): string {
  const callers = sourceDatacenter === '' ? { source } : { source, 'source-datacenter': sourceDatacenter }
  return withQueryParams(`${ALL}/exact`, { ...callers, destination, dc: datacenter })
}

/**
 * Builds an intention's API path from the segments of a UI URL. The segments are either a source, a destination and an
 * optional source datacenter, or the ID of a legacy intention.
 */
export function intentionApiPathFromSegments(
  datacenter: string,
  [first = '', second, third = '']: readonly string[],
): string {
  if (second === undefined) return apiPath(datacenter, ALL, first)
  return intentionApiPath(datacenter, { source: first, sourceDatacenter: third, destination: second })
}

/** The UI URL of one intention. */
export function intentionPageUrl(datacenter: string, intention: Intention): string {
  const { SourceName, SourcePeer, SourceDatacenter, DestinationName } = intention
  return pageUrl(
    datacenter,
    'intentions',
    sourceParameter(SourceName, SourcePeer),
    DestinationName,
    ...(SourceDatacenter ? [SourceDatacenter] : []),
  )
}

/** @throws Error if a Kubernetes controller would undo the write of a draft */
export const requireLastingDraft = (datacenter: string, draft: IntentionDraft): Promise<void> =>
  requireLastingIntention(datacenter, draft.destination, draft.action === 'deny' ? draft : undefined)

/**
 * Creates an intention.
 * @throws Error if it already exists, is invalid, or would not last
 */
export async function createIntention(datacenter: string, draft: IntentionDraft): Promise<void> {
  const path = intentionApiPath(datacenter, draft)
  const body = JSON.stringify(intentionRequestBody(draft))
  await requireLastingDraft(datacenter, draft)
  if (await apiObjectExists(path)) throw new Error('This intention already exists: edit it instead')
  await apiRequest(withQueryParams(path, { cas: 0 }), { method: 'PUT', body })
}

/**
 * Builds the request body for a draft.
 * @throws Error for an L7 intention without permissions
 */
export function intentionRequestBody(draft: IntentionDraft): object {
  const { action, permissions, description: Description, sourceDatacenter } = draft
  if (action === 'requests' && permissions.length === 0)
    throw new Error('Add at least one permission, or change the action to allow or deny all calls')
  const what = action === 'requests' ? { Permissions: permissions } : { Action: action }
  const where = sourceDatacenter === '' ? {} : { SourceDatacenter: sourceDatacenter }
  return { ...what, ...where, Description, SourceType: 'consul' }
}

/** Compares two names case-insensitively, as the server does. */
export function isSameName(one: string, other: string): boolean {
  return one.toLowerCase() === other.toLowerCase()
}

/**
 * Whether an intention applies to source services in the given datacenter. An intention without a source datacenter
 * applies to all datacenters.
 */
export function appliesToDatacenter({ SourceDatacenter }: Intention, datacenter: string): boolean {
  return !SourceDatacenter || isSameName(SourceDatacenter, datacenter)
}

/** The display name of an intention's source. */
export function intentionSourceLabel(
  { SourceName, SourcePeer, SourceDatacenter }: Pick<Intention, 'SourceName' | 'SourcePeer' | 'SourceDatacenter'>,
  namespaceOf?: NamespaceLookup,
): string {
  const name = intentionServiceLabel(SourceName, namespaceOf)
  if (SourcePeer) return `${name} of peer ${SourcePeer}`
  return SourceDatacenter ? `${name} in ${SourceDatacenter}` : name
}

/** The display name of a service in an intention. */
export function intentionServiceLabel(service: string, namespaceOf?: NamespaceLookup): string {
  const namespace = parseNamespaceWildcard(service)
  if (namespace !== undefined) return `every service of namespace ${namespace}`
  return service === '*' ? 'every service' : serviceLabel(service, namespaceOf?.(service))
}
