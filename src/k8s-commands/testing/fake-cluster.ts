/**
 * Test fixture: answers the commands' kubectl and helm calls from objects in memory, and leads their tunnels to a server.
 */
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { duplexPair } from 'node:stream'
import { text } from 'node:stream/consumers'
import { errorMessageOf } from '#base'
import { CONNECTED_PROXIES_RESOURCE } from '#client'
import { INIT_CONTAINER_NAME, INJECTED_METADATA_KEYS, type KubeObject, type MeshPod } from '#kubernetes'
import { type PodFields, testPod } from '../../kubernetes/registration/testing/cluster-fixture.ts'
import { ClusterTools } from '../cluster/cluster-tools.ts'
import type { PodTunnel, TunnelTarget } from '../cluster/pod-tunnel.ts'

export const SERVER = { metadata: { name: 'server' }, status: { conditions: [{ type: 'Ready', status: 'True' }] } }

/** An injected pod in a phase. A pending pod waits for the mesh's init container. */
export function podIn(phase: string, key: string, fields: PodFields = {}): MeshPod {
  const pod = testPod(key, fields)
  return { ...pod, status: { ...pod.status, phase, initContainerStatuses: [{ name: INIT_CONTAINER_NAME }] } }
}

/** A request that has come through a tunnel. */
export interface FakeRequest {
  readonly method: string
  readonly path: string
  readonly query: Readonly<Record<string, string>>
  readonly token: string
  readonly body: string
}

/** The error with which a fake server responds with this status. */
export const httpError = (status: number, message: string): Error => Object.assign(new Error(message), { status })

/** The base of fakes whose kubectl() returns every list as one JSON document. */
export class FakeTools extends ClusterTools {
  /** The HTTP address of a real server, to which tunnels lead. Without one, `api` answers. */
  address = ''
  /** Returns the JSON of a response. An error becomes the status 500, unless it is from httpError(). */
  api: (request: FakeRequest) => unknown = () => Promise.reject(new Error('no server'))
  /** The tunnels that were opened. */
  readonly tunnels: (TunnelTarget & { isOpen: boolean })[] = []

  override async openTunnel(target: TunnelTarget): Promise<PodTunnel> {
    const tunnel = { ...target, isOpen: true }
    this.tunnels.push(tunnel)
    return {
      get isOpen() {
        return tunnel.isOpen
      },
      connect: () => this.#connect(),
      close: () => void Object.assign(tunnel, { isOpen: false }),
    }
  }

  async #connect() {
    if (this.address !== '') {
      const { hostname, port } = new URL(`http://${this.address.replace('http://', '')}`)
      const socket = connect(Number(port), hostname)
      await once(socket, 'connect')
      return socket
    }
    const [here, there] = duplexPair()
    const server = createServer((request, response) => {
      this.#answer(request).then(
        (json) => response.end(JSON.stringify(json)),
        (error) => response.writeHead(error.status ?? 500).end(errorMessageOf(error)),
      )
    })
    server.emit('connection', there)
    return Object.assign(here, { setKeepAlive() {}, setTimeout() {}, ref() {}, unref() {} })
  }

  async #answer(request: IncomingMessage): Promise<unknown> {
    const { pathname: path, searchParams } = new URL(request.url ?? '', 'http://server')
    const [method, token] = [request.method ?? '', String(request.headers['x-consul-token'] ?? '')]
    return this.respond({ method, path, query: Object.fromEntries(searchParams), token, body: await text(request) })
  }

  protected respond(request: FakeRequest): unknown {
    return this.api(request)
  }

  override async listTrimmed<T>(args: readonly string[], trim: (object: T) => T): Promise<readonly T[]> {
    return ((await this.get<{ readonly items?: readonly T[] }>(args))?.items ?? []).map(trim)
  }
}

export class FakeCluster extends FakeTools {
  readonly settings: object
  /** The cluster's objects, keyed by the plural resource name that is passed to kubectl. */
  readonly objects: Record<string, KubeObject[]> = {}
  /** The `kubectl` and `helm` subcommands that change something. */
  readonly changes: string[] = []
  /** kubectl's error message for a resource. */
  readonly failures: Record<string, string> = {}
  pods: MeshPod[] = []
  /** The pods that a label selector returns, instead of `pods`. */
  readonly selected: Record<string, readonly MeshPod[]> = {}
  apiGatewayPods: MeshPod[] = []
  proxies: { readonly ID: string; readonly Service: string }[] = []
  webhooks = [
    {
      apiVersion: 'admissionregistration.k8s.io/v1',
      kind: 'MutatingWebhookConfiguration',
      metadata: { name: 'consul-connect-injector' },
      webhooks: [{ name: 'injector' }],
    },
  ]
  log = ''
  /** Answers the commands that run in a pod. */
  exec: (script: string) => Promise<unknown> = () => Promise.reject(new Error('no server'))

  constructor(injection: object = {}) {
    super({ context: 'dc1', namespace: 'consul', signal: new AbortController().signal })
    this.settings = {
      ...{ name: 'consul', release: 'consul', namespace: 'consul', datacenter: 'dc1', customResources: true },
      ...{ domain: 'consul', injection: { enabled: true, allowNamespaces: ['*'], ...injection } },
    }
  }

  protected override respond(request: FakeRequest): unknown {
    if (request.path !== CONNECTED_PROXIES_RESOURCE.path) return this.api(request)
    return { Proxies: this.proxies.map((proxy) => ({ ...proxy, Node: 'n1-virtual' })) }
  }

  override async helm([verb = '']: readonly string[]): Promise<string> {
    if (verb !== 'list') this.changes.push(verb)
    return verb === 'list' ? 'consul' : 'release "consul" uninstalled'
  }

  override async kubectl(args: readonly string[]): Promise<string> {
    const [verb = '', kind = '', name] = args
    const flag = (flagName: string) => (args.includes(flagName) ? args[args.indexOf(flagName) + 1] : undefined)
    const script = args.at(-1) ?? ''
    if (args.includes('--dry-run=server')) return JSON.stringify(testPod('shop/admitted'))
    if (verb === 'logs') return this.log
    if (verb === 'exec') return JSON.stringify(await this.exec(script))
    if (verb !== 'get') {
      this.changes.push(verb)
      return ''
    }
    const isHere = ({ metadata }: KubeObject) => [undefined, metadata.namespace].includes(flag('--namespace'))
    const list = (items: readonly object[]) => JSON.stringify({ items })
    const pods = this.pods.filter(isHere)
    const isInjected = ({ metadata }: KubeObject) => metadata.labels?.[INJECTED_METADATA_KEYS.status] !== undefined
    const selector = flag('--selector') ?? ''
    if (kind === 'configmaps')
      return list([{ metadata: {}, data: { 'controller.json': JSON.stringify(this.settings) } }])
    if (kind.startsWith('MutatingWebhookConfiguration.')) return list(this.webhooks)
    if (kind === 'pod') return JSON.stringify(pods.find(({ metadata }) => metadata.name === name)) ?? ''
    if (kind in this.failures) throw new Error(this.failures[kind])
    if (kind !== 'pods') return list((this.objects[kind] ?? []).filter(isHere))
    if (selector in this.selected) return list(this.selected[selector] ?? [])
    if (selector === '') return list(pods)
    if (selector.startsWith('component=api-gateway')) return list(this.apiGatewayPods)
    if (selector.includes('component')) return list(selector.includes('component=server') ? [SERVER] : [])
    return list(pods.filter((pod) => isInjected(pod) !== selector.startsWith('!')))
  }
}

/** A Job in the namespace `shop`. @param owner - as in `CronJob/report` */
export function testJob(name: string, { owner = '', generateName = '', annotations = {} } = {}) {
  const [kind = '', ownerName = ''] = owner.split('/')
  const ownerReferences = owner ? [{ kind, name: ownerName, controller: true }] : []
  const template = { metadata: { annotations }, spec: { containers: [{ name: 'main' }] } }
  return { kind: 'Job', metadata: { name, namespace: 'shop', generateName, ownerReferences }, spec: { template } }
}
