/**
 * A fake Envoy that subscribes to all resources of every type, and records what the server sends.
 */
import { PassThrough } from 'node:stream'
import type { GrpcCall } from '#net'
import type { EnvoySettings, Recording } from './scenario.ts'
import { encode, type Field, read, text } from './wire.ts'

const TYPE_URLS = [
  'extensions.transport_sockets.tls.v3.Secret',
  'config.cluster.v3.Cluster',
  'config.endpoint.v3.ClusterLoadAssignment',
  'config.listener.v3.Listener',
  'config.core.v3.TypedExtensionConfig',
  'config.route.v3.RouteConfiguration',
].map((name) => `type.googleapis.com/envoy.${name}`)
const ACCESS_LOGGERS = ['extension_filters.cel', 'http_grpc', 'tcp_grpc'].map((name) => `envoy.access_loggers.${name}`)
const HTTP_FILTERS = ['lua', 'fault'].map((name) => `envoy.filters.http.${name}`)

export type XdsHandler = (call: GrpcCall) => AsyncIterable<Buffer>

const struct = (key: string, value: string): Buffer => encode([1, encode([1, key], [2, encode([3, value])])])

function encodeNode({ id, version, tls, metadata }: EnvoySettings): Buffer {
  const numbers = encode(...version.split('.').map((each, at): Field => [at + 1, Number(each)]))
  const build = version === '' ? encode() : encode([1, numbers], [2, struct('ssl.version', tls)])
  const extensions = [...ACCESS_LOGGERS, ...HTTP_FILTERS].map((name): Field => [9, encode([1, name])])
  const fields = Object.entries(metadata).map(([key, value]) => struct(key, value))
  return encode([1, id], [3, Buffer.concat(fields)], [8, build], ...extensions)
}

export class RecordingEnvoy {
  readonly settings: EnvoySettings
  /** The ACKed versions, by type URL and resource name. */
  readonly #versions = new Map(TYPE_URLS.map((url) => [url, new Map<string, string>()]))
  readonly #rejected: ReadonlySet<string>
  #received: Recording = new Map()
  #stream: AbortController | undefined

  /** @param rejected - the resource versions to NACK */
  constructor(settings: EnvoySettings, rejected: readonly string[] = []) {
    this.settings = settings
    this.#rejected = new Set(rejected)
    for (const [url, versions] of this.#versions) {
      const prefix = `${shortType(url)} `
      for (const [key, version] of Object.entries(settings.resumes?.versions ?? {}))
        if (key.startsWith(prefix)) versions.set(key.slice(prefix.length), version)
    }
  }

  /** Returns a new Envoy that NACKs this Envoy's resources of the types in `rejects`, and so receives their fallbacks. */
  rejecting(): RecordingEnvoy {
    const chosen = [...this.#versions].filter(([url]) => this.settings.rejects?.includes(shortType(url)))
    return new RecordingEnvoy(
      this.settings,
      chosen.flatMap(([, versions]) => [...versions.values()]),
    )
  }

  /** Opens a stream, unless one is open. */
  async connect(serve: XdsHandler): Promise<void> {
    if (this.#stream) return
    this.#stream = new AbortController()
    const messages = new PassThrough({ objectMode: true })
    for (const [url, versions] of this.#versions) {
      const initial = [...versions].map(([name, version]): Field => [5, encode([1, name], [2, version])])
      messages.write(encode([1, encodeNode(this.settings)], [2, url], ...initial))
    }
    const { signal } = this.#stream
    const call = { path: '', message: encode(), metadata: () => '', remote: { address: '', port: 0 }, messages, signal }
    for await (const response of serve(call)) messages.write(this.#handle(response))
  }

  disconnect(): void {
    this.#stream?.abort()
    this.#stream = undefined
  }

  /** Returns what arrived since the last call. */
  take(): Recording {
    const received = this.#received
    this.#received = new Map()
    return received
  }

  /** Records a response, and returns its ACK or NACK. */
  #handle(response: Buffer): Buffer {
    const typeUrl = text(response, 4)
    const removed = read(response, 6).map(String).sort()
    const resources = read(response, 2).map((each) => ({
      name: text(each, 3),
      version: text(each, 1),
      bytes: Buffer.concat(read(read(each, 2)[0], 2)),
    }))
    if (resources.some(({ version }) => this.#rejected.has(version))) {
      return encode([2, typeUrl], [6, text(response, 5)], [7, encode([2, 'rejected'])])
    }
    const versions = this.#versions.get(typeUrl)
    for (const name of removed) versions?.delete(name)
    for (const { name, version, bytes } of resources) {
      if (versions?.get(name) === version) continue
      versions?.set(name, version)
      this.#received.set(this.#nextLabel(`${shortType(typeUrl)} ${name}`), { typeUrl, version, bytes })
    }
    // The order within a response depends on which resources the server shares between proxies.
    const sent = resources.map(({ name }) => name).sort()
    this.#received.set(this.#nextLabel(`response ${shortType(typeUrl)}`), JSON.stringify({ sent, removed }))
    return encode([2, typeUrl], [6, text(response, 5)])
  }

  #nextLabel(subject: string): string {
    let count = 1
    while (this.#received.has(`${subject} #${count}`)) count++
    return `${subject} #${count}`
  }
}

const shortType = (typeUrl: string): string => typeUrl.slice(typeUrl.lastIndexOf('.') + 1)
