/**
 * Restricts whole datacenters in the WAN pool. No I/O.
 *
 * Gossip has no signatures, so any node with the gossip key can make claims about any other. But a message that comes
 * through a mesh gateway arrives on a TLS connection whose certificate names the sender's datacenter. A node uses that
 * name to ignore what a limited datacenter says about others, even if that datacenter is only passing the message on.
 */
import { foldCase } from '#base'

export interface WanRestrictions {
  /** The datacenters whose nodes are removed from the pool and cannot join it, regardless of who announces them. */
  readonly excluded: readonly string[]
  /** The datacenters that may speak only for their own nodes, and cannot send queries or events. */
  readonly limited: readonly string[]
}

/** Returns the datacenter in a WAN name, `<node>.<datacenter>`. */
export const datacenterOfName = (name: string): string => foldCase(name.slice(name.lastIndexOf('.') + 1))

export class Restrictions {
  readonly #localName: string
  #excluded: ReadonlySet<string> = new Set()
  #limited: ReadonlySet<string> = new Set()
  /** The restricted datacenter that sent the message which is being handled, if any. */
  #sender: string | undefined

  constructor(localName: string) {
    this.#localName = localName
  }

  set({ excluded, limited }: WanRestrictions): void {
    this.#excluded = new Set(excluded.map(foldCase))
    this.#limited = new Set(limited.map(foldCase))
  }

  /** Whether some nodes cannot pass messages on, so that a node has to send its own messages to everyone. */
  get needsDirectDelivery(): boolean {
    return this.#limited.size > 0
  }

  /** Whether the message that is being handled comes from a restricted datacenter. */
  get isSenderLimited(): boolean {
    return this.#sender !== undefined
  }

  /** Handles a message. @param sender - its datacenter; undefined if the message did not come through a gateway */
  handle(sender: string | undefined, task: () => void): void {
    const name = foldCase(sender ?? '')
    const isRestricted = this.#limited.has(name) || this.#excluded.has(name)
    this.#sender = isRestricted && name !== datacenterOfName(this.#localName) ? name : undefined
    try {
      task()
    } finally {
      this.#sender = undefined
    }
  }

  /** @param tag - the node's `dc` tag, if known */
  excludes(node: string, tag = ''): boolean {
    if (this.#excluded.size === 0 || node === this.#localName) return false
    return this.#excluded.has(datacenterOfName(node)) || this.#excluded.has(foldCase(tag))
  }

  /**
   * Whether to apply a claim about a node. A claim about this node is always applied, because it is only refuted.
   *
   * @param tag - the `dc` tag that the claim gives the node, if it has tags
   */
  believes(node: string, tag?: string): boolean {
    if (this.excludes(node, tag)) return false
    const sender = this.#sender
    if (sender === undefined || node === this.#localName) return true
    return datacenterOfName(node) === sender && (tag === undefined || foldCase(tag) === sender)
  }
}
