/**
 * Tracks mesh state for the Services that routes use as a `parentRef` (GAMMA): each Service's KubernetesService
 * records, and any config entry that takes precedence over the Service's routes.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase } from '#base'
import { type HttpClient, readEffectiveEntries } from '#client'
import { configEntryName, type KubernetesService } from '#codec'
import { ROUTE_OVERRIDING_ENTRY_KINDS } from '#mesh'
import { createServiceRouteAttacher, type ServiceRouteAttacherInputs } from '../../gateway-api/service-parents.ts'

/** Returns the records of the Service `<namespace>/<name>`. */
export type ServiceRecordLookup = (key: string) => readonly KubernetesService[]

/** The parts of a Service's records that routes depend on. */
const summaryOf = (records: readonly KubernetesService[]) =>
  records.map(({ ID, Service, ClusterIPs }) => [ID, Service, ClusterIPs?.length ?? 0])

export class ServiceParentRefTracker {
  #recordsOf: ServiceRecordLookup = () => []
  /**
   * The KubernetesService records of each Service that was a route's `parentRef` when routes were last planned, by
   * `namespace/name`. `#services` holds the mesh names of those Services.
   */
  #records = new Map<string, ReturnType<typeof summaryOf>>()
  #services = new Set<string>()
  /**
   * Maps a case-folded service name to the kind of config entry that overrides its routes, or to '' if there is none.
   */
  #entries: ReadonlyMap<string, string> = new Map()

  /** Sets the record lookup. @returns whether the records of a parent have changed since the last plan */
  setRecords(recordsOf: ServiceRecordLookup): boolean {
    this.#recordsOf = recordsOf
    return [...this.#records].some(([key, before]) => !isDeepStrictEqual(summaryOf(recordsOf(key)), before))
  }

  /** Returns the function that attaches routes to parent Services in a new plan, and tracks which Services it uses. */
  attacher(objects: Omit<ServiceRouteAttacherInputs, 'recordsOf' | 'overridingKindOf'>) {
    this.#records = new Map()
    this.#services = new Set()
    return createServiceRouteAttacher({
      ...objects,
      recordsOf: (key) => {
        const records = this.#recordsOf(key)
        this.#records.set(key, summaryOf(records))
        return records
      },
      overridingKindOf: (service) => {
        this.#services.add(foldCase(service))
        return this.#entries.get(foldCase(service))
      },
    })
  }

  /** Whether some route's parent Service is new, meaning that readEntries() has not yet read its config entries. */
  get hasNewParents(): boolean {
    return [...this.#services].some((service) => !this.#entries.has(service))
  }

  /** Reads the parent Services' config entries from the servers. @returns whether any result is new or has changed */
  async readEntries(client: HttpClient): Promise<boolean> {
    const services = this.#services
    const lists = await Promise.all(
      (services.size === 0 ? [] : ROUTE_OVERRIDING_ENTRY_KINDS).map(async (kind) => {
        const entries = await readEffectiveEntries(client, kind)
        return entries.map(({ Entry }) => [foldCase(configEntryName(Entry)), kind] as const)
      }),
    )
    const before = this.#entries
    const kinds = new Map(lists.reverse().flat())
    this.#entries = new Map([...services].map((service) => [service, kinds.get(service) ?? '']))
    return [...this.#services].some((service) => before.get(service) !== this.#entries.get(service))
  }
}
