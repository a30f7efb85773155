/**
 * A fake Kubernetes API server, for faults that cannot be injected into a real one at a chosen moment. It stores
 * objects in memory, sends watch events, and can stop responding to selected clients.
 */
import { EventEmitter } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import { systemClock } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { listenOn } from '#net'

interface Stored {
  readonly metadata: {
    readonly name: string
    readonly namespace?: string
    readonly uid?: string
    readonly resourceVersion?: string
  }
  readonly data?: Readonly<Record<string, string>>
}

/** Whether a list contains an object. Namespaced objects are below the path of the Namespaces, but not in that list. */
const isIn = (list: string, path: string) =>
  path.startsWith(`${list}/`) && !(list === '/api/v1/namespaces' && path.includes('/', list.length + 1))

export class KubeServer {
  /** Objects by API path. */
  readonly objects = new Map<string, Stored>()
  /** Clients whose requests never get a response. */
  readonly silentFor = new Set<string>()
  /** "METHOD path?query" of each request, recorded before the response is sent. */
  readonly requests: string[] = []
  /** The path and selectors of each open watch. */
  readonly watches: string[] = []
  /** The responses of API discovery, by path. */
  discovery: Readonly<Record<string, object>> = { '/apis': { groups: [] } }
  /** Handles a PATCH request in place of the shallow merge, if it returns an object. */
  onPatch: ((path: string, patch: Stored) => object | undefined) | undefined
  readonly #events = new EventEmitter().setMaxListeners(0)
  /** All changes, for watches that start at an earlier resource version. */
  readonly #history: { readonly version: number; readonly path: string; readonly event: object }[] = []
  #version = 1
  #unserved: readonly string[] = []
  #url = ''
  #caPem = ''

  static async start(context: { after(cleanup: () => void): void }): Promise<KubeServer> {
    const kube = new KubeServer()
    const dependencies = { clock: systemClock }
    const ca = createCertificateAuthority({}, dependencies)
    const names = { commonName: 'localhost', dnsNames: ['localhost'], ipAddresses: ['127.0.0.1'] }
    const { certPem, keyPem } = createCertificate({ ca, ...names, days: 1 }, dependencies)
    const server = createServer({ cert: certPem, key: keyPem }, (request, response) => kube.#take(request, response))
    await listenOn(server, { host: '127.0.0.1', port: 0, setting: 'test' })
    const address = server.address()
    if (address === null || typeof address === 'string') throw new Error('the server has no port')
    kube.#url = `https://127.0.0.1:${address.port}`
    kube.#caPem = ca.certPem
    context.after(() => {
      server.closeAllConnections()
      server.close()
    })
    return kube
  }

  /** Connection options for the named client. */
  optionsOf(who: string): { readonly server: string; readonly caPem: string; readonly token: () => string } {
    return { server: this.#url, caPem: this.#caPem, token: () => who }
  }

  /** Resolves at the named client's next request, whether or not it gets a response. */
  async nextRequestOf(who: string): Promise<void> {
    await new Promise<void>((resolve) => this.#events.once(`request of ${who}`, () => resolve()))
  }

  /** Stores an object, as another client would, and notifies watchers. */
  put(path: string, object: Stored): Stored {
    const { uid = String(this.#version) } = object.metadata
    const metadata = { ...object.metadata, uid, resourceVersion: String(++this.#version) }
    const stored = { ...object, metadata }
    const type = this.objects.has(path) ? 'MODIFIED' : 'ADDED'
    this.objects.set(path, stored)
    this.#changed(path, { type, object: stored })
    return stored
  }

  /** Responds with 404 below these paths and ends their watches, as for a CRD or a version that is not installed. */
  setUnserved(paths: readonly string[]): void {
    this.#unserved = paths
    for (const path of paths) this.#events.emit(`unserved ${path}`)
  }

  /** Keeps the open watches open, and sends them nothing more. */
  stallWatches(): void {
    this.#events.removeAllListeners('change')
  }

  /** Deletes an object and notifies watchers. */
  delete(path: string): void {
    const object = this.objects.get(path)
    this.objects.delete(path)
    if (object === undefined) return
    const metadata = { ...object.metadata, resourceVersion: String(++this.#version) }
    this.#changed(path, { type: 'DELETED', object: { ...object, metadata } })
  }

  #changed(path: string, event: object): void {
    this.#history.push({ version: this.#version, path, event })
    this.#events.emit('change', path, event)
  }

  #take(request: IncomingMessage, response: ServerResponse): void {
    const who = (request.headers.authorization ?? '').replace('Bearer ', '')
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => {
      this.requests.push(`${request.method} ${request.url}`)
      const isSilent = this.silentFor.has(who)
      this.#events.emit(`request of ${who}`)
      if (!isSilent) this.#answer(request, Buffer.concat(chunks).toString('utf8'), response)
    })
  }

  #answer({ method = '', url = '', headers }: IncomingMessage, body: string, response: ServerResponse): void {
    const end = (status: number, value: object) => response.writeHead(status).end(JSON.stringify(value))
    const { pathname: path, searchParams } = new URL(url, this.#url)
    const there = this.objects.get(path)
    if (this.#unserved.some((each) => path.startsWith(each))) return void end(404, { message: 'there is none' })
    if (this.discovery[path]) return void end(200, this.discovery[path])
    if (searchParams.has('watch')) return void this.#watch(path, searchParams, response)
    if (method === 'GET' && there !== undefined) return void end(200, there)
    if (method === 'GET' && /s$/.test(path) && !/\/(?:leases|events|secrets)\/./.test(path)) {
      const page = this.#page(path, searchParams)
      const isNull = page.items.length === 0 && headers.accept?.includes('PartialObjectMetadataList')
      return void end(200, isNull ? { ...page, items: null } : page)
    }
    if (method === 'GET') return void end(404, { message: 'there is none' })
    if (method === 'DELETE') {
      this.delete(path)
      return void end(there === undefined ? 404 : 200, {})
    }
    const sent: Stored = JSON.parse(body)
    if (method === 'POST') {
      const at = `${path}/${sent.metadata.name}`
      return void (this.objects.has(at) ? end(409, {}) : end(201, this.put(at, sent)))
    }
    if (method === 'PATCH') return void end(200, this.onPatch?.(path, sent) ?? this.put(path, { ...there, ...sent }))
    const isNew = sent.metadata.resourceVersion === there?.metadata.resourceVersion
    return void (isNew ? end(200, this.put(path, sent)) : end(409, {}))
  }

  #page(path: string, query: URLSearchParams) {
    const all = [...this.objects].flatMap(([at, object]) => (isIn(path, at) ? [object] : []))
    const from = Number(query.get('continue') ?? 0)
    const to = from + Number(query.get('limit'))
    const next = to < all.length ? { continue: String(to) } : {}
    return { metadata: { resourceVersion: String(this.#version), ...next }, items: all.slice(from, to) }
  }

  #watch(path: string, query: URLSearchParams, response: ServerResponse): void {
    const since = Number(query.get('resourceVersion'))
    const name = [path, ...query.getAll('labelSelector'), ...query.getAll('fieldSelector')].join(' ')
    this.watches.push(name)
    response.on('close', () => this.watches.splice(this.watches.indexOf(name), 1))
    const tell = (at: string, event: object) => {
      if (isIn(path, at)) response.write(`${JSON.stringify(event)}\n`)
    }
    response.writeHead(200).flushHeaders()
    for (const change of this.#history) if (change.version > since) tell(change.path, change.event)
    this.#events.on('change', tell)
    this.#events.once(`unserved ${path}`, () => response.end())
    response.on('close', () => this.#events.off('change', tell))
  }
}
