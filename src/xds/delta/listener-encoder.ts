/**
 * Encodes listeners in pieces, because protobuf merges concatenated messages. A filter chain or a list of listener filters
 * is encoded and stored once, however many listeners have it: the outbound listeners of all callers, or the public
 * listeners of a service's pods.
 */
import { hash } from 'node:crypto'
import { internString, WeakValueMap } from '#base'
import type { EnvoyMessageCodec } from '../messages.ts'
import { type FilterChain, type Listener, RESOURCE_KINDS } from '../resources/kinds.ts'
import { isRetaining } from '../stability/chain-history.ts'
import { chainJson } from '../stability/chain-json.ts'
import { CompactResource } from './compact-resource.ts'
import { findResourceReferences, joinReferences, type References } from './references.ts'
import type { EncodedResource } from './types.ts'

/** Bytes as Latin-1 text. A small array would take several times its length. */
type Text = string

interface SharedPiece {
  readonly segments: readonly Text[]
}

interface EncodedChain extends SharedPiece {
  readonly references: References
}

/** A function encodes its fields again for each use. */
type Piece = Text | SharedPiece | (() => Text)

function textOf(piece: Piece): Text {
  if (typeof piece === 'function') return piece()
  return typeof piece === 'string' ? piece : piece.segments.join('')
}

/** Longer text has few repetitions among proxies, and would only fill the string table. */
const MAX_SEGMENTED_LENGTH = 16_000
/** The position of a cut affects only how much is shared. */
const TYPE_URL = /(type\.googleapis\.com\/[\w.]+)/

/** Cuts text at its typed configs, and interns the segments. Most are equal even if a pod's name or IP is in others. */
const segmentsOf = (text: Text): readonly Text[] =>
  text.length > MAX_SEGMENTED_LENGTH ? [text] : text.split(TYPE_URL).map(internString)

class EncodedListener extends CompactResource {
  readonly #pieces: readonly Piece[]

  constructor(name: string, version: string, references: References, pieces: readonly Piece[]) {
    super(name, version, references)
    this.#pieces = pieces
  }

  protected get kind() {
    return 'listeners' as const
  }

  protected message(): readonly Uint8Array[] {
    return [Buffer.from(this.#pieces.map(textOf).join(''), 'latin1')]
  }
}

/** Encodes the listeners of all proxies of a server. */
export class ListenerEncoder {
  readonly #messages: EnvoyMessageCodec
  readonly #byIdentity = new WeakMap<FilterChain, EncodedChain>()
  readonly #byContent = new WeakValueMap<EncodedChain>()
  readonly #sharedFields = new WeakValueMap<SharedPiece>()

  constructor(messages: EnvoyMessageCodec) {
    this.#messages = messages
  }

  /** Keeps the order of the fields. @throws XDS_MESSAGE_INVALID */
  encode(name: string, version: string, listener: Listener): EncodedResource {
    const { filter_chains = [], ...wide } = listener
    const isOutbound = listener.traffic_direction === 'OUTBOUND'
    // Outbound chains are shared as a whole, and thousands may be joined for each change of a pod IP.
    const chains = filter_chains.map((chain) => this.#chain(chain, isOutbound ? (text) => [text] : segmentsOf))
    // An upstream set keeps its rendered matcher anyway, which is far smaller than the bytes. Retention copies it.
    const isMatcherKept = isOutbound && !isRetaining(version)
    const piecesOf = (field: string, value: unknown): readonly Piece[] | undefined => {
      if (field === 'filter_chains') return chains
      const fields: object = { [field]: value }
      if (field === 'listener_filters') return [this.#shared(fields)]
      return field === 'filter_chain_matcher' && isMatcherKept ? [this.#unstored(fields)] : undefined
    }
    const pieces: (readonly Piece[])[] = []
    const others: [string, unknown][] = []
    const writeOthers = () => (others.length === 0 ? [] : segmentsOf(this.#write(Object.fromEntries(others.splice(0)))))
    for (const entry of Object.entries(listener)) {
      const separate = piecesOf(...entry)
      if (separate) pieces.push(writeOthers(), separate)
      else others.push(entry)
    }
    const references = joinReferences([
      findResourceReferences('listeners', name, wide),
      ...chains.map((each) => each.references),
    ])
    // Unlike flat(), concat() leaves no spare capacity.
    return new EncodedListener(name, version, references, Array.of<Piece>().concat(...pieces, writeOthers()))
  }

  #chain(chain: FilterChain, split: typeof segmentsOf): EncodedChain {
    const known = this.#byIdentity.get(chain)
    if (known) return known
    const encoded = this.#byContent.get(hash('sha256', chainJson(chain), 'base64'), () => ({
      segments: split(this.#write({ filter_chains: [chain] })),
      references: findResourceReferences('listeners', '', chain),
    }))
    this.#byIdentity.set(chain, encoded)
    return encoded
  }

  #shared(fields: Listener): SharedPiece {
    return this.#sharedFields.get(hash('sha256', JSON.stringify(fields), 'base64'), () => ({
      segments: segmentsOf(this.#write(fields)),
    }))
  }

  /** Encodes the fields once now, so that they cannot fail while they are sent. */
  #unstored(fields: Listener): Piece {
    this.#messages.bytes(RESOURCE_KINDS.listeners.message, fields)
    return () => this.#write(fields)
  }

  #write(fields: Listener): Text {
    const { buffer, byteOffset, length } = this.#messages.bytes(RESOURCE_KINDS.listeners.message, fields)
    return Buffer.from(buffer, byteOffset, length).toString('latin1')
  }
}
