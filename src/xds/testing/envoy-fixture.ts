/**
 * Fixture for tests and benchmarks: a fake Envoy on one xDS stream, which ACKs every response and subscribes to the
 * resources that it references.
 */
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import type { GrpcCall } from '#net'
import { typeUrlOf } from '../messages.ts'
import { RESOURCE_KINDS, type ResourceKind } from '../resources/kinds.ts'

const KINDS = Object.keys(RESOURCE_KINDS) as ResourceKind[]
const urlOf = (kind: ResourceKind) => typeUrlOf(RESOURCE_KINDS[kind].message)
const KIND_OF_URL = new Map(KINDS.map((kind) => [urlOf(kind), kind]))

/** The fields of a response that the fixture reads. */
interface ParsedResponse {
  readonly kind: ResourceKind
  readonly nonce: string
  /** The encoded resources. */
  readonly resources: readonly Uint8Array[]
}

function readResponse(bytes: Uint8Array): ParsedResponse {
  const reader = new BinaryReader(bytes)
  const resources: Uint8Array[] = []
  let [url, nonce] = ['', '']
  while (reader.pos < reader.len) {
    const [field, type] = reader.tag()
    if (field === 2) resources.push(reader.bytes())
    else if (field === 4) url = reader.string()
    else if (field === 5) nonce = reader.string()
    else reader.skip(type, field)
  }
  return { kind: KIND_OF_URL.get(url)!, nonce, resources }
}

function nameOf(resource: Uint8Array): string {
  const reader = new BinaryReader(resource)
  while (reader.pos < reader.len) {
    const [field, type] = reader.tag()
    if (field === 3) return reader.string()
    reader.skip(type, field)
  }
  return ''
}

/** Reused, so that the fixture adds little to benchmark results. */
const writer = new BinaryWriter()

/** One fake Envoy. It subscribes to clusters, then to their endpoints, then to listeners. */
export class EnvoyStream {
  readonly #id: Uint8Array
  readonly #requests: Buffer[] = []
  #queued = Promise.withResolvers<void>()
  readonly #gone = new AbortController()
  readonly #received = new Map<ResourceKind, number>()
  readonly #waiting: { readonly kind: ResourceKind; readonly resolve: () => void }[] = []

  constructor(id: string) {
    this.#id = writer.tag(1, WireType.LengthDelimited).string(id).finish()
    this.#request('clusters', [])
  }

  /** Opens the stream and consumes responses until end(). */
  connect(serve: (call: GrpcCall) => AsyncIterable<Buffer>): void {
    const call: GrpcCall = {
      ...{ path: '', message: Buffer.alloc(0), metadata: () => '', remote: { address: '', port: 0 } },
      messages: this.#messages(),
      signal: this.#gone.signal,
    }
    void this.#consume(serve(call))
  }

  end(): void {
    this.#gone.abort()
    this.#queued.resolve()
  }

  /** Resolves once any response of this type has arrived. */
  settled(kind: ResourceKind): Promise<void> {
    return this.#received.has(kind) ? Promise.resolve() : this.next(kind)
  }

  /** Resolves when the next response of this type arrives. */
  next(kind: ResourceKind): Promise<void> {
    return new Promise((resolve) => this.#waiting.push({ kind, resolve }))
  }

  async #consume(responses: AsyncIterable<Buffer>): Promise<void> {
    const next = responses[Symbol.asyncIterator]()
    while (await this.#receive(next)) {}
  }

  async #receive(responses: AsyncIterator<Buffer>): Promise<boolean> {
    const { value, done } = await responses.next()
    if (done) return false
    const { kind, nonce, resources } = readResponse(value)
    const isFirst = !this.#received.has(kind)
    this.#received.set(kind, (this.#received.get(kind) ?? 0) + 1)
    this.#request(kind, [], nonce)
    if (kind === 'clusters' && isFirst) {
      this.#request(
        'endpoints',
        resources.map(nameOf).filter((name) => name !== 'local_app'),
      )
      this.#request('listeners', [])
    }
    for (const waiting of this.#waiting.filter((each) => each.kind === kind)) {
      this.#waiting.splice(this.#waiting.indexOf(waiting), 1)
      waiting.resolve()
    }
    return true
  }

  #request(kind: ResourceKind, subscribe: readonly string[], nonce = ''): void {
    writer.tag(1, WireType.LengthDelimited).bytes(this.#id)
    writer.tag(2, WireType.LengthDelimited).string(urlOf(kind))
    for (const name of subscribe) writer.tag(3, WireType.LengthDelimited).string(name)
    writer.tag(6, WireType.LengthDelimited).string(nonce)
    this.#requests.push(Buffer.from(writer.finish()))
    this.#queued.resolve()
  }

  async *#messages(): AsyncGenerator<Buffer> {
    while (!this.#gone.signal.aborted) {
      while (this.#requests.length > 0) yield this.#requests.shift()!
      await this.#queued.promise
      this.#queued = Promise.withResolvers()
    }
  }
}
