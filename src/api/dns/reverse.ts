/**
 * Addresses → names, for PTR questions: nodes first, then services that have an address of their own.
 *
 * The tables by address are made once per answer that they come from, and go with it.
 */
import { DCSpecificRequest, type IndexedNodeDump } from '#codec'
import { type Endpoints, internal } from '#endpoints'
import { nameText } from './message.ts'
import type { Source } from './resolution.ts'

export class ReverseNames {
  readonly #endpoints: Endpoints
  readonly #tables = new WeakMap<object, ReadonlyMap<string, string>>()

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints
  }

  /** The name without the domain, and what it depends on. */
  nameOf(
    address: string,
    Token: string,
  ): {
    readonly name: string | undefined
    readonly sources: readonly Source[] | undefined
  } {
    const { datacenter } = this.#endpoints
    const args = DCSpecificRequest.of({ Datacenter: datacenter, AllowStale: true, Token })
    const live = this.#endpoints.live(internal.nodeDump, args)
    if (live === undefined) return { name: undefined, sources: undefined }
    let table = this.#tables.get(live.reply)
    if (table === undefined) {
      table = tableOf(live.reply, datacenter)
      this.#tables.set(live.reply, table)
    }
    return { name: table.get(address), sources: [live] }
  }
}

function tableOf({ Dump }: IndexedNodeDump, datacenter: string): Map<string, string> {
  const names = new Map<string, string>()
  for (const { Services } of Dump ?? []) {
    for (const { Address, Service } of Services ?? []) {
      if (Address !== '' && !names.has(Address)) names.set(Address, `${nameText(Service)}.service.${datacenter}`)
    }
  }
  // Nodes come last, so that they win over services.
  for (const { Address, Node } of [...(Dump ?? [])].reverse())
    names.set(Address, `${nameText(Node)}.node.${datacenter}`)
  return names
}
