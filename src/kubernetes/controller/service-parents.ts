/**
 * What the controller must know about the parents of mesh routes besides their Kubernetes objects: their records, and
 * the config entries that take precedence over their routes.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase } from '#base'
import { type HttpClient, listOf } from '#client'
import { type KubernetesService, string, struct } from '#codec'
import { OVERRIDING_KINDS } from '#mesh'
import { type ServiceParentObjects, serviceAttacher } from '../gateway-api/service-parents.ts'

const NAMED_ENTRIES = listOf(struct('NamedEntry', { Name: string }))

/** Returns the records of the Service `<namespace>/<name>`. */
export type RecordLookup = (key: string) => readonly KubernetesService[]

/** The parts of a Service's records that routes depend on. */
const summaryOf = (records: readonly KubernetesService[]) =>
  records.map(({ ID, Service, ClusterIPs }) => [ID, Service, ClusterIPs?.length ?? 0])

export class ServiceParents {
  #recordsOf: RecordLookup = () => []
  /** The parents in the last plan: their records by key, and their mesh services. */
  #records = new Map<string, ReturnType<typeof summaryOf>>()
  #services = new Set<string>()
  /** The kind of the overriding entry, or '', for each case-folded service that readEntries() last ran for. */
  #entries: ReadonlyMap<string, string> = new Map()

  /** @returns whether the records of a parent have changed since the last plan */
  setRecords(recordsOf: RecordLookup): boolean {
    this.#recordsOf = recordsOf
    return [...this.#records].some(([key, before]) => !isDeepStrictEqual(summaryOf(recordsOf(key)), before))
  }

  /** Starts a plan. */
  attacher(objects: Omit<ServiceParentObjects, 'recordsOf' | 'overridingKindOf'>) {
    this.#records = new Map()
    this.#services = new Set()
    return serviceAttacher({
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

  /** Whether the last plan has a parent that readEntries() has not run for. */
  get hasNewParents(): boolean {
    return [...this.#services].some((service) => !this.#entries.has(service))
  }

  /** @returns whether the entries of a parent have changed, or were not known before */
  async readEntries(client: HttpClient): Promise<boolean> {
    const services = this.#services
    const lists = await Promise.all(
      (services.size === 0 ? [] : OVERRIDING_KINDS).map(async (kind) => {
        const entries = await client.get({ path: `/v1/config/${kind}`, kind: NAMED_ENTRIES })
        return entries.map(({ Name }) => [foldCase(Name), kind] as const)
      }),
    )
    const before = this.#entries
    const kinds = new Map(lists.reverse().flat())
    this.#entries = new Map([...services].map((service) => [service, kinds.get(service) ?? '']))
    return [...this.#services].some((service) => before.get(service) !== this.#entries.get(service))
  }
}
