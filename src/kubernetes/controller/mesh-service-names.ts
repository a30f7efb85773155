/**
 * Finds out which route backends without a Kubernetes Service are services of the mesh: on machines, or defined by a
 * config entry that leads to another service or datacenter. Only the routes' statuses depend on the answer.
 */
import { foldCase } from '#base'
import { type HttpClient, listOf, SERVICES } from '#client'
import { string, struct } from '#codec'

const CHAIN_KINDS = ['service-resolver', 'service-splitter', 'service-router']
const NAMED_ENTRIES = listOf(struct('NamedEntry', { Name: string }))

export class MeshServiceNames {
  #answers: ReadonlyMap<string, boolean> = new Map()

  /** Undefined for a name that the last read() did not ask about. */
  readonly has = (name: string): boolean | undefined => this.#answers.get(name)

  /** @returns whether an answer is new or has changed */
  async read(client: HttpClient, names: readonly string[]): Promise<boolean> {
    const known = names.length === 0 ? undefined : await readNames(client)
    const before = this.#answers
    this.#answers = new Map(names.map((name) => [name, known?.has(foldCase(name)) === true]))
    return names.some((name) => before.get(name) !== this.has(name))
  }
}

async function readNames(client: HttpClient): Promise<ReadonlySet<string>> {
  const [catalog, entries] = await Promise.all([
    client.get(SERVICES),
    Promise.all(CHAIN_KINDS.map((kind) => client.get({ path: `/v1/config/${kind}`, kind: NAMED_ENTRIES }))),
  ])
  return new Set([...Object.keys(catalog), ...entries.flat().map(({ Name }) => Name)].map(foldCase))
}
