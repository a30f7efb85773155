/**
 * Minimal Kubernetes API client: get, list, watch, create, apply and delete for any resource.
 *
 * Objects are plain JSON, and each user of the client declares the fields that it reads. A watch is a stream of JSON
 * lines that the API server may close at any time; `Informer` resumes it.
 *
 * Source: the Kubernetes API concepts, https://kubernetes.io/docs/reference/using-api/api-concepts/
 */

import type { IncomingMessage } from 'node:http'
import { Agent, request as httpsRequest, type RequestOptions } from 'node:https'
import { createInterface } from 'node:readline'
import { errorMessageOf, MINUTE_MS, trustSystemCas } from '#base'
import { kubernetesError } from '../errors.ts'
import { awaitWithWatchdogPaused } from './progress.ts'
import { parseLabelSelector, SharedWatch, type WatchEvent, type WatchSubscriber } from './shared-watch.ts'

/** Identifies a resource type by group, version and the names used in API paths. */
export interface KubeResourceType {
  /** The API group; empty for the core group. */
  readonly group: string
  readonly version: string
  readonly plural: string
  readonly kind: string
  readonly namespaced: boolean
}

/** Metadata common to all objects. */
export interface ObjectMeta {
  readonly name: string
  readonly namespace?: string
  readonly uid?: string
  readonly resourceVersion?: string
  readonly generation?: number
  readonly labels?: Readonly<Record<string, string>>
  readonly annotations?: Readonly<Record<string, string>>
  readonly finalizers?: readonly string[]
  readonly deletionTimestamp?: string
  readonly creationTimestamp?: string
  /** The field managers that have written to the object. */
  readonly managedFields?: readonly { readonly manager?: string }[]
}

/** Base type of all Kubernetes objects. */
export interface KubeObject {
  readonly apiVersion?: string
  readonly kind?: string
  readonly metadata: ObjectMeta
}

/** A page of objects. */
export interface ObjectList<T> {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string }
  readonly items: readonly T[]
}

/** API server address and credentials. */
export interface KubeApiOptions {
  /** The API server's URL, as `https://host:port`. */
  readonly server: string
  readonly caPem: string
  /** Returns the bearer token. Called before each request, because ServiceAccount tokens are rotated every hour. */
  readonly token: () => string
}

/** Label and field selectors. */
export interface ListSelectors {
  readonly labelSelector?: string
  readonly fieldSelector?: string
}

/** Selectors and a client-side filter for a list request. */
export interface ListOptions<T> extends ListSelectors {
  /** Client-side filter, applied page by page so that unwanted objects are not held in memory. */
  readonly filter?: (object: T) => boolean
  /** Reduces an object to the fields that the caller reads. Applied page by page, after `filter`. */
  readonly trim?: (object: T) => T
  readonly pageSize?: number
  /** Asks the API server to omit everything but `metadata`. */
  readonly isMetadataOnly?: boolean
}

interface WatchOptions<T> extends ListSelectors, Pick<WatchSubscriber<T>, 'onOpen' | 'onEvent'> {
  readonly namespace?: string
  readonly signal: AbortSignal
}

const JSON_TYPE = 'application/json'
const METADATA_TYPES = `${JSON_TYPE};as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,${JSON_TYPE}`
const TIMEOUT_MS = 30_000
/** Idle timeout of a watch. The API server sends a bookmark every minute and closes each watch after a few minutes. */
const WATCH_IDLE_TIMEOUT_MS = 5 * MINUTE_MS
/** The `timeoutSeconds` of a watch request. */
const WATCH_TIMEOUT_SECONDS = 240
/**
 * The kinds whose label selectors the API server applies to a watch, because their objects are too many or too sensitive
 * to receive all. For other kinds the client applies them, so that one watch serves every selector.
 */
const SELECTED_BY_SERVER = ['Pod', 'Secret']
const DEFAULT_PAGE_SIZE = 500
/** Maximum size of one API response. A list response holds many objects, each of up to 1.5 MiB. */
const MAX_RESPONSE_BYTES = 256 * 1024 * 1024
export const FIELD_MANAGER = 'hanse'

/** Reads, watches and writes Kubernetes objects. */
export class KubeApi {
  readonly server: string
  readonly #options: KubeApiOptions
  readonly #agent: Agent
  /** The open watches of this client and of those from `until()`, by path and selectors. */
  #watches = new Map<string, SharedWatch>()
  #signal: AbortSignal | undefined

  constructor(options: KubeApiOptions, agent = new Agent({ keepAlive: true, ca: options.caPem })) {
    if (!options.caPem) trustSystemCas()
    this.server = options.server
    this.#options = options
    this.#agent = agent
  }

  /**
   * Returns a client that shares this client's connection pool and watches. Once `signal` aborts, all requests of the returned
   * client fail, including those in flight.
   */
  until(signal: AbortSignal): KubeApi {
    const scoped = new KubeApi(this.#options, this.#agent)
    scoped.#signal = this.#signal === undefined ? signal : AbortSignal.any([this.#signal, signal])
    scoped.#watches = this.#watches
    return scoped
  }

  close(): void {
    this.#agent.destroy()
  }

  /**
   * Returns the object, or undefined if it does not exist.
   * @throws KUBE_STATUS, KUBE_UNREACHABLE
   */
  async get<T extends KubeObject>(
    resource: KubeResourceType,
    name: string,
    namespace?: string,
  ): Promise<T | undefined> {
    const path = pathOf(resource, namespace, name)
    const { status, text } = await this.#send('GET', path)
    if (status === 404) return undefined
    return parsed<T>('GET', path, status, text)
  }

  /**
   * Whether API discovery lists a resource of a named group. Only complete responses count, so a 404 is an error.
   * @throws KUBE_STATUS, KUBE_UNREACHABLE
   */
  async isDiscoverable({ group, plural }: KubeResourceType, versions: readonly string[]): Promise<boolean> {
    const read = async <T>(path: string) => {
      const { status, text } = await this.#send('GET', path)
      return parsed<T>('GET', path, status, text)
    }
    const { groups } = await read<{ groups: { name: string; versions: { version: string }[] }[] }>('/apis')
    for (const { version } of groups.find(({ name }) => name === group)?.versions ?? []) {
      if (!versions.includes(version)) continue
      const { resources } = await read<{ resources: { name: string }[] }>(`/apis/${group}/${version}`)
      if (resources.some(({ name }) => name === plural)) return true
    }
    return false
  }

  /**
   * Lists all objects, following pagination.
   * @throws KUBE_STATUS, KUBE_UNREACHABLE
   */
  async list<T extends KubeObject>(
    resource: KubeResourceType,
    namespace?: string,
    {
      labelSelector,
      fieldSelector,
      filter = () => true,
      trim,
      pageSize = DEFAULT_PAGE_SIZE,
      isMetadataOnly,
    }: ListOptions<T> = {},
  ): Promise<ObjectList<T>> {
    const items: T[] = []
    let next = ''
    for (;;) {
      const path =
        pathOf(resource, namespace) + queryOf({ labelSelector, fieldSelector, limit: String(pageSize), continue: next })
      const { status, text } = await this.#send('GET', path, isMetadataOnly ? { accept: METADATA_TYPES } : {})
      const page = parsed<ObjectList<T>>('GET', path, status, text)
      // An empty list of metadata has null.
      for (const object of page.items ?? []) if (filter(object)) items.push(trim ? trim(object) : object)
      next = page.metadata.continue ?? ''
      if (next === '') return { metadata: page.metadata, items }
    }
  }

  /**
   * Delivers changes since a resource version until the API server closes the stream. Callers share one request if they
   * watch the same kind and scope. The scope is the namespace and the field selector, because RBAC can depend on both.
   *
   * @throws KUBE_STATUS (410: the version is too old, list again), KUBE_UNREACHABLE, or the signal's reason
   */
  async watch<T extends KubeObject>(
    resource: KubeResourceType,
    since: string,
    { namespace, labelSelector = '', fieldSelector, signal, onOpen, onEvent }: WatchOptions<T>,
  ): Promise<void> {
    const signals = [this.#signal, signal].filter((each) => each !== undefined)
    for (const each of signals) each.throwIfAborted()
    const isByServer = SELECTED_BY_SERVER.includes(resource.kind)
    const isSelected = parseLabelSelector(isByServer ? '' : labelSelector)
    const [path, query] = [
      pathOf(resource, namespace),
      { labelSelector: isByServer ? labelSelector : '', fieldSelector },
    ]
    const key = path + queryOf(query)
    const shared =
      this.#watches.get(key) ??
      new SharedWatch(
        (...request) => this.#events(path, query, ...request),
        () => this.#watches.delete(key),
      )
    this.#watches.set(key, shared)
    await shared.subscribe(since, { signals, isSelected, onOpen, onEvent })
  }

  async *#events(
    collection: string,
    query: Readonly<Record<string, string | undefined>>,
    since: string,
    signal: AbortSignal,
    onOpen: () => void,
  ): AsyncGenerator<WatchEvent<KubeObject>> {
    const path =
      collection +
      queryOf({
        ...query,
        watch: '1',
        allowWatchBookmarks: 'true',
        resourceVersion: since,
        timeoutSeconds: String(WATCH_TIMEOUT_SECONDS),
      })
    const response = await this.#open('GET', path, { signal, timeout: WATCH_IDLE_TIMEOUT_MS })
    if (response.statusCode !== 200) parsed('GET', path, response.statusCode ?? 0, await textOf(response))
    onOpen()
    try {
      for await (const line of createInterface({ input: response, crlfDelay: Number.POSITIVE_INFINITY })) {
        const event: WatchEvent<KubeObject & { readonly code?: number; readonly message?: string }> = JSON.parse(line)
        if (event.type === 'ERROR') {
          const { code = 500, message = '' } = event.object
          throw kubernetesError('KUBE_STATUS', { method: 'GET', path, statusCode: code, reason: message })
        }
        yield event
      }
    } finally {
      response.destroy()
    }
  }

  /**
   * Creates an object.
   * @param fieldManager - recorded in `managedFields`
   * @returns undefined if an object with this name already exists
   * @throws KUBE_STATUS, KUBE_UNREACHABLE
   */
  async create<T extends KubeObject>(
    resource: KubeResourceType,
    object: T,
    fieldManager = FIELD_MANAGER,
  ): Promise<T | undefined> {
    const path = pathOf(resource, object.metadata.namespace) + queryOf({ fieldManager })
    const { status, text } = await this.#send('POST', path, { body: typed(resource, object) })
    if (status === 409) return undefined
    return parsed<T>('POST', path, status, text)
  }

  /**
   * Replaces an object, using its `resourceVersion` for optimistic concurrency.
   *
   * @param fieldManager - recorded in `managedFields`
   * @returns undefined if the object was changed or deleted since it was read
   * @throws KUBE_STATUS, KUBE_UNREACHABLE
   */
  async replace<T extends KubeObject>(
    resource: KubeResourceType,
    object: T,
    fieldManager = FIELD_MANAGER,
  ): Promise<T | undefined> {
    const path = pathOf(resource, object.metadata.namespace, object.metadata.name) + queryOf({ fieldManager })
    const { status, text } = await this.#send('PUT', path, { body: typed(resource, object) })
    if (status === 409 || status === 404) return undefined
    return parsed<T>('PUT', path, status, text)
  }

  /**
   * Server-side apply: sets the given fields and leaves all others unchanged.
   *
   * @param subresource - `status` to write the status subresource
   * @throws KUBE_STATUS, KUBE_UNREACHABLE
   */
  async apply<T extends KubeObject>(resource: KubeResourceType, object: T, subresource = ''): Promise<T> {
    const { name, namespace } = object.metadata
    const path =
      pathOf(resource, namespace, name) +
      (subresource === '' ? '' : `/${subresource}`) +
      queryOf({ fieldManager: FIELD_MANAGER, force: 'true' })
    const { status, text } = await this.#send('PATCH', path, {
      body: typed(resource, object),
      contentType: 'application/apply-patch+yaml',
    })
    return parsed<T>('PATCH', path, status, text)
  }

  /**
   * Sends a JSON merge patch; null removes a field.
   * @throws KUBE_STATUS, KUBE_UNREACHABLE
   */
  async merge<T extends KubeObject>(
    resource: KubeResourceType,
    { name, namespace }: Pick<ObjectMeta, 'name' | 'namespace'>,
    change: object,
    subresource = '',
  ): Promise<T> {
    const path = pathOf(resource, namespace, name) + (subresource === '' ? '' : `/${subresource}`)
    const options = { body: change, contentType: 'application/merge-patch+json' }
    const { status, text } = await this.#send('PATCH', path, options)
    return parsed<T>('PATCH', path, status, text)
  }

  /**
   * Deletes an object.
   * @param resourceVersion - if set, the request fails with status 409 for any other version
   * @returns whether the object existed
   * @throws KUBE_STATUS, KUBE_UNREACHABLE
   */
  async remove(
    resource: KubeResourceType,
    name: string,
    namespace?: string,
    resourceVersion?: string,
  ): Promise<boolean> {
    const path = pathOf(resource, namespace, name)
    const options = resourceVersion === undefined ? {} : { body: { preconditions: { resourceVersion } } }
    const { status, text } = await this.#send('DELETE', path, options)
    if (status === 404) return false
    parsed('DELETE', path, status, text)
    return true
  }

  async #send(
    method: string,
    path: string,
    {
      body,
      contentType = JSON_TYPE,
      accept = JSON_TYPE,
    }: { readonly body?: object; readonly contentType?: string; readonly accept?: string } = {},
  ): Promise<{ readonly status: number; readonly text: string }> {
    const sent = body === undefined ? undefined : JSON.stringify(body)
    const response = await awaitWithWatchdogPaused(
      this.#open(method, path, { timeout: TIMEOUT_MS, accept }, sent, contentType),
    )
    try {
      return { status: response.statusCode ?? 0, text: await awaitWithWatchdogPaused(textOf(response)) }
    } catch (error) {
      throw kubernetesError('KUBE_UNREACHABLE', { method, path, reason: errorMessageOf(error) }, error)
    }
  }

  #open(
    method: string,
    path: string,
    options: Pick<RequestOptions, 'signal' | 'timeout'> & { readonly accept?: string },
    body?: string,
    contentType?: string,
  ): Promise<IncomingMessage> {
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>()
    const headers: Record<string, string> = {
      Authorization: `Bearer ${this.#options.token()}`,
      Accept: options.accept ?? JSON_TYPE,
    }
    if (body !== undefined && contentType !== undefined) {
      headers['Content-Type'] = contentType
      headers['Content-Length'] = String(Buffer.byteLength(body))
    }
    // A shared watch has its own signal, because it outlives the client that opened it.
    const signal = options.signal ?? this.#signal
    // Check the signal first, because Node.js opens a connection even if the signal has already aborted.
    signal?.throwIfAborted()
    const request = httpsRequest(
      this.server + path,
      { timeout: options.timeout, method, headers, agent: this.#agent },
      resolve,
    )
    const abort = () => request.destroy(new Error('the request was cancelled'))
    signal?.addEventListener('abort', abort)
    request.on('close', () => signal?.removeEventListener('abort', abort))
    request.on('timeout', () => request.destroy(new Error(`no response within ${options.timeout} ms`)))
    request.on('error', (error) =>
      reject(kubernetesError('KUBE_UNREACHABLE', { method, path, reason: errorMessageOf(error) }, error)),
    )
    request.end(body)
    return promise
  }
}

async function textOf(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of response) {
    length += chunk.length
    if (length > MAX_RESPONSE_BYTES) throw new Error(`the response is larger than ${MAX_RESPONSE_BYTES} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString('utf8')
}

/**
 * Parses the body of a successful response, without schema validation.
 * @throws KUBE_STATUS
 */
function parsed<T>(method: string, path: string, status: number, text: string): T {
  let json: T & { readonly message?: string }
  try {
    json = JSON.parse(text)
  } catch {
    throw kubernetesError('KUBE_STATUS', { method, path, statusCode: status, reason: text.slice(0, 200) })
  }
  if (status >= 200 && status < 300) return json
  throw kubernetesError('KUBE_STATUS', { method, path, statusCode: status, reason: json.message ?? '' })
}

const typed = <T extends KubeObject>({ group, version, kind }: KubeResourceType, object: T): T => ({
  ...object,
  apiVersion: group === '' ? version : `${group}/${version}`,
  kind,
})

function pathOf({ group, version, plural, namespaced }: KubeResourceType, namespace?: string, name?: string): string {
  const base = group === '' ? `/api/${version}` : `/apis/${group}/${version}`
  const place = namespaced && namespace !== undefined ? `/namespaces/${encodeURIComponent(namespace)}` : ''
  return `${base}${place}/${plural}${name === undefined ? '' : `/${encodeURIComponent(name)}`}`
}

function queryOf(query: Readonly<Record<string, string | undefined>>): string {
  const pairs = Object.entries(query).flatMap(([key, value]) =>
    value === undefined || value === '' ? [] : [`${key}=${encodeURIComponent(value)}`],
  )
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`
}
