/**
 * An intention as it is edited, and how it is read and written.
 */
import { pathTo } from '../parts/address.ts'
import type { Intention, Permission } from '../server/answers.ts'
import { apiPath, ask, isThere, withQuery } from '../server/request.ts'

const ALL = '/v1/connect/intentions'

/** What people set of an intention. */
export interface IntentionDraft {
  readonly source: string
  /** The datacenter that the callers are in; empty for callers of all. */
  readonly sourceDatacenter: string
  readonly destination: string
  /** "requests": each request is judged by the first permission that fits. */
  readonly action: 'allow' | 'deny' | 'requests'
  readonly permissions: readonly Permission[]
  readonly description: string
}

/** Begins an edit: of an intention that there is, or of a new one. */
export function draftOf(intention: Partial<Intention>): IntentionDraft {
  const {
    SourceName = '',
    SourceDatacenter = '',
    DestinationName = '',
    Action,
    Permissions,
    Description = '',
  } = intention
  const permissions = Permissions ?? []
  return {
    source: SourceName,
    sourceDatacenter: SourceDatacenter,
    destination: DestinationName,
    action: permissions.length > 0 ? 'requests' : Action === 'deny' ? 'deny' : 'allow',
    permissions,
    description: Description,
  }
}

type Callers = Pick<IntentionDraft, 'source' | 'sourceDatacenter' | 'destination'>

/** The path of one intention in the API. */
export function intentionPath(datacenter: string, { source, sourceDatacenter, destination }: Callers): string {
  const callers = sourceDatacenter === '' ? { source } : { source, 'source-datacenter': sourceDatacenter }
  return withQuery(`${ALL}/exact`, { ...callers, destination, dc: datacenter })
}

/** The path of what an address names: a source, a destination and maybe the source's datacenter, or the ID that older intentions have. */
export function addressedPath(datacenter: string, [first = '', second, third = '']: readonly string[]): string {
  if (second === undefined) return apiPath(datacenter, ALL, first)
  return intentionPath(datacenter, { source: first, sourceDatacenter: third, destination: second })
}

/** The address of one intention here. */
export function intentionAddress(datacenter: string, intention: Intention): string {
  const { SourceName, SourceDatacenter, DestinationName } = intention
  return pathTo(datacenter, 'intentions', SourceName, DestinationName, ...(SourceDatacenter ? [SourceDatacenter] : []))
}

/** Makes a new intention. @throws Error where there is one already, or what is wrong */
export async function createIntention(datacenter: string, draft: IntentionDraft): Promise<void> {
  const path = intentionPath(datacenter, draft)
  const body = JSON.stringify(bodyOf(draft))
  if (await isThere(path)) throw new Error('There is such an intention already: change that one')
  await ask(withQuery(path, { cas: 0 }), { method: 'PUT', body })
}

/** What is written of an edit. @throws Error where it says nothing */
export function bodyOf(draft: IntentionDraft): object {
  const { action, permissions, description: Description, sourceDatacenter } = draft
  if (action === 'requests' && permissions.length === 0) throw new Error('Add a permission, or allow or deny all calls')
  const what = action === 'requests' ? { Permissions: permissions } : { Action: action }
  const where = sourceDatacenter === '' ? {} : { SourceDatacenter: sourceDatacenter }
  return { ...what, ...where, Description, SourceType: 'consul' }
}

/** Names that differ in case only are one to the server. */
export function isSameName(one: string, other: string): boolean {
  return one.toLowerCase() === other.toLowerCase()
}

/** Whether an intention is about callers of a datacenter: it names that one, or none. */
export function holdsFrom({ SourceDatacenter }: Intention, datacenter: string): boolean {
  return !SourceDatacenter || isSameName(SourceDatacenter, datacenter)
}

/** Whom people call the callers of an intention. */
export function callersOf({
  SourceName,
  SourceDatacenter,
}: Pick<Intention, 'SourceName' | 'SourceDatacenter'>): string {
  return SourceDatacenter ? `${nameOf(SourceName)} of ${SourceDatacenter}` : nameOf(SourceName)
}

/** What people call a service of an intention. */
export function nameOf(service: string): string {
  return service === '*' ? 'every service' : service
}
