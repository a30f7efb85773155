/**
 * Encodes listeners chain by chain. A filter chain is encoded and stored once, however many listeners have it: the
 * outbound listeners of all callers, or the public listeners of a service's pods. Protobuf merges concatenated messages.
 */
import { hash } from 'node:crypto'
import { WeakValueMap } from '#base'
import type { EnvoyMessageCodec } from '../messages.ts'
import { type FilterChain, type Listener, RESOURCE_KINDS } from '../resources/kinds.ts'
import { CompactResource } from './compact-resource.ts'
import { findResourceReferences, joinReferences, type References } from './references.ts'
import type { EncodedResource } from './types.ts'

/** Bytes as Latin-1 text. A small array would take several times its length. */
type Text = string

interface EncodedChain {
  readonly text: Text
  readonly references: References
}

class EncodedListener extends CompactResource {
  readonly #pieces: readonly (Text | EncodedChain)[]

  constructor(name: string, version: string, references: References, pieces: readonly (Text | EncodedChain)[]) {
    super(name, version, references)
    this.#pieces = pieces
  }

  protected get kind() {
    return 'listeners' as const
  }

  protected message(): readonly Uint8Array[] {
    return [Buffer.from(this.#pieces.map((each) => (typeof each === 'string' ? each : each.text)).join(''), 'latin1')]
  }
}

/** Encodes the listeners of all proxies of a server. */
export class ListenerEncoder {
  readonly #messages: EnvoyMessageCodec
  readonly #byIdentity = new WeakMap<FilterChain, EncodedChain>()
  readonly #byContent = new WeakValueMap<EncodedChain>()

  constructor(messages: EnvoyMessageCodec) {
    this.#messages = messages
  }

  /** Keeps the order of the fields. @throws XDS_MESSAGE_INVALID */
  encode(name: string, version: string, listener: Listener): EncodedResource {
    const { filter_chains = [], ...wide } = listener
    const chains = filter_chains.map((chain) => this.#chain(chain))
    const fields = Object.entries(wide)
    const at = Math.max(Object.keys(listener).indexOf('filter_chains'), 0)
    const [head, tail] = [Object.fromEntries(fields.slice(0, at)), Object.fromEntries(fields.slice(at))]
    const references = joinReferences([
      findResourceReferences('listeners', name, wide),
      ...chains.map((each) => each.references),
    ])
    return new EncodedListener(name, version, references, [this.#write(head), ...chains, this.#write(tail)])
  }

  #chain(chain: FilterChain): EncodedChain {
    const known = this.#byIdentity.get(chain)
    if (known) return known
    const encoded = this.#byContent.get(hash('sha256', JSON.stringify(chain), 'base64'), () => ({
      text: this.#write({ filter_chains: [chain] }),
      references: findResourceReferences('listeners', '', chain),
    }))
    this.#byIdentity.set(chain, encoded)
    return encoded
  }

  #write(fields: Listener): Text {
    return Buffer.from(this.#messages.bytes(RESOURCE_KINDS.listeners.message, fields)).toString('latin1')
  }
}
