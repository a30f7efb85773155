/**
 * Steers new connections away from servers that have lost their store, if the API's host name has several addresses.
 *
 * The servers' Kubernetes Service lists every server, and the resolver may return the same one first each time.
 */
import type { Agent } from 'node:http'
import type { LookupFunction } from 'node:net'

/** The header on every response of a server that has lost its store, while clients should use another. */
export const OUTDATED_HEADER = 'X-Hanse-Outdated'
/** More than a datacenter has servers. */
const MAX_ADDRESSES = 16

/** Orders a name's addresses. It removes none, because an outdated server may be the only one. */
export class OutdatedServers {
  /** The server that was outdated most recently comes last. */
  #addresses: readonly string[] = []

  /** Records an outdated server, and closes the idle connections to it. @returns false if it was the last one already */
  add(address: string, agent: Agent): boolean {
    const isNew = this.#addresses.at(-1) !== address
    this.#addresses = [...this.#addresses.filter((each) => each !== address), address].slice(-MAX_ADDRESSES)
    for (const socket of Object.values(agent.freeSockets).flat()) {
      if (socket?.remoteAddress === address) socket.destroy()
    }
    return isNew
  }

  /** The options of a new connection. */
  get connectOptions(): { readonly lookup?: LookupFunction } {
    return this.#addresses.length === 0 ? {} : { lookup: this.#lookup }
  }

  readonly #lookup: LookupFunction = (host, options, callback) => {
    process.getBuiltinModule('node:dns').lookup(host, { ...options, all: true }, (error, found = []) => {
      const sorted = found.toSorted((a, b) => this.#addresses.indexOf(a.address) - this.#addresses.indexOf(b.address))
      if (error || options.all) callback(error, sorted)
      else callback(null, sorted[0]?.address ?? '', sorted[0]?.family)
    })
  }
}
