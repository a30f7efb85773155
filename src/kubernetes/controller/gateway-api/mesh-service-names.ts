/**
 * Checks whether a route backend that has no Kubernetes Service exists in the mesh anyway: as a service on VMs, or as a
 * config entry that redirects to another service or datacenter. The result affects only route status.
 */
import { foldCase } from '#base'
import { CATALOG_SERVICES_RESOURCE, type HttpClient, readEffectiveEntries } from '#client'
import { configEntryName } from '#codec'

const CHAIN_KINDS = ['service-resolver', 'service-splitter', 'service-router']

export class MeshServiceExistenceChecker {
  #answers: ReadonlyMap<string, boolean> = new Map()

  /** Whether a mesh service has this name; undefined if the last read() did not look the name up. */
  readonly has = (name: string): boolean | undefined => this.#answers.get(name)

  /** Looks the names up on the servers. @returns whether any result is new or has changed */
  async read(client: HttpClient, names: readonly string[]): Promise<boolean> {
    const known = names.length === 0 ? undefined : await readNames(client)
    const before = this.#answers
    this.#answers = new Map(names.map((name) => [name, known?.has(foldCase(name)) === true]))
    return names.some((name) => before.get(name) !== this.has(name))
  }
}

async function readNames(client: HttpClient): Promise<ReadonlySet<string>> {
  const [catalog, entries] = await Promise.all([
    client.get(CATALOG_SERVICES_RESOURCE),
    Promise.all(CHAIN_KINDS.map((kind) => readEffectiveEntries(client, kind))),
  ])
  return new Set([...Object.keys(catalog), ...entries.flat().map(({ Entry }) => configEntryName(Entry))].map(foldCase))
}
