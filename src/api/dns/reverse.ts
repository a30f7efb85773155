/**
 * Reverse DNS (PTR) lookups: maps an address to the node that has it, or else to a service that was registered with
 * that address.
 *
 * The address tables are memoized per query result and are garbage-collected with that result.
 */
import type { IndexedNodeDump } from '#codec'
import { escapeDnsName } from './message.ts'

type Nodes = NonNullable<IndexedNodeDump['Dump']>

export class ReverseDnsIndex {
  readonly #datacenter: string
  readonly #tables = new WeakMap<Nodes, ReadonlyMap<string, string>>()

  constructor(datacenter: string) {
    this.#datacenter = datacenter
  }

  /** Returns the DNS name of the node or service that has this address, without the domain suffix. */
  nameOf(address: string, { Dump }: IndexedNodeDump): string | undefined {
    if (Dump === null) return undefined
    let table = this.#tables.get(Dump)
    if (table === undefined) {
      table = tableOf(Dump, this.#datacenter)
      this.#tables.set(Dump, table)
    }
    return table.get(address)
  }
}

function tableOf(nodes: Nodes, datacenter: string): Map<string, string> {
  const names = new Map<string, string>()
  for (const { Services } of nodes) {
    for (const { Address, Service } of Services ?? []) {
      if (Address !== '' && !names.has(Address)) names.set(Address, `${escapeDnsName(Service)}.service.${datacenter}`)
    }
  }
  // Add the nodes last, so that a node takes precedence over a service with the same address.
  for (const { Address, Node } of [...nodes].reverse()) names.set(Address, `${escapeDnsName(Node)}.node.${datacenter}`)
  return names
}
