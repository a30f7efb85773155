/**
 * One Kubernetes cluster: a fake API server with its custom resources, the real controller code, and a datacenter.
 */
import assert from 'node:assert/strict'
import { errorMessageOf, NAMING_MODES, silentLogger, systemClock } from '#base'
import type { HttpClient } from '#client'
import {
  CUSTOM_RESOURCE_KINDS,
  type CustomResourceObject,
  KubeApi,
  MessageDeduplicator,
  reconcileConfigEntries,
} from '../../src/kubernetes/testing/entry-sync-fixture.ts'
import type { Machine } from '../recovery/machine.ts'
import type { World } from '../recovery/world.ts'
import type { KubeServer } from '../support/kube-api.ts'
import { contentOf, type Entry, essentials, keyOf, RELEASE_NAMESPACE, resourceOf, SERVICES } from './entries.ts'

export const KINDS = [
  'proxy-defaults',
  'service-defaults',
  'service-resolver',
  'service-splitter',
  'service-intentions',
]
const NAMING = { ...NAMING_MODES.qualified, releaseNamespace: RELEASE_NAMESPACE, reservedNames: [] }

const kindOf = (entryKind: string) =>
  CUSTOM_RESOURCE_KINDS.find((each) => each.entryKind === entryKind) ?? assert.fail()

function pathOf(entry: Entry): string {
  const { namespace, name } = resourceOf(entry).metadata
  return `/apis/consul.hashicorp.com/v1alpha1/namespaces/${namespace}/${kindOf(entry.Kind).plural}/${name}`
}

export class TestCluster {
  readonly machine: Machine
  readonly manifests = new Map<string, Entry>()
  /** The errors of the controller's last round. */
  errors: readonly string[] = []
  /** The content of each entry from `noteOrphans()`. */
  readonly #orphans = new Map<string, string>()
  readonly #kube: KubeServer
  readonly #api: KubeApi
  #client: HttpClient | undefined

  constructor(machine: Machine, kube: KubeServer) {
    this.machine = machine
    this.#kube = kube
    this.#api = new KubeApi(kube.optionsOf('controller'))
    kube.onPatch = (path, patch: CustomResourceObject) => {
      const at = path.replace(/\/status$/, '')
      const old = this.#at(at)
      if (old === undefined) return {}
      const metadata = { ...old.metadata, ...patch.metadata }
      return this.#store(at, at === path ? { ...old, metadata } : { ...old, status: patch.status ?? {} })
    }
  }

  get name(): string {
    return this.machine.name
  }

  get resources(): readonly CustomResourceObject[] {
    return [...this.#kube.objects.values()]
  }

  resource(manifest: Entry): CustomResourceObject | undefined {
    return this.#at(pathOf(manifest))
  }

  /** A resource that is still terminating loses its finalizers first, as when a user is out of patience. */
  apply(manifest: Entry): void {
    const [stored, { metadata, spec }] = [this.resource(manifest), resourceOf(manifest)]
    const old = stored?.metadata.deletionTimestamp ? undefined : stored
    const generation = (old?.metadata.generation ?? 0) + 1
    this.manifests.set(keyOf(manifest), manifest)
    this.#store(pathOf(manifest), { ...old, metadata: { ...old?.metadata, ...metadata, generation }, spec })
  }

  delete(manifest: Entry): void {
    const old = this.resource(manifest) ?? assert.fail(`${this.name} has no ${keyOf(manifest)}`)
    const deletionTimestamp = new Date(systemClock.wallMs()).toISOString()
    this.manifests.delete(keyOf(manifest))
    this.#store(pathOf(manifest), { ...old, metadata: { ...old.metadata, deletionTimestamp } })
  }

  /** Logs in to the server, and registers a sidecar for each service, which a restore may have removed. */
  async connect(world: World): Promise<void> {
    this.#client?.close()
    this.#client = this.machine.client(await world.adminToken(this.machine))
    for (const [at, name] of SERVICES.entries()) {
      const sidecar = { Kind: 'connect-proxy', Service: `${name}-sidecar-proxy`, Port: 20_000 + at }
      const Service = { ...sidecar, Proxy: { DestinationServiceName: name } }
      await this.client.expect('PUT', '/v1/catalog/register', { body: { Node: 'pods', Address: '127.0.0.1', Service } })
    }
  }

  get client(): HttpClient {
    return this.#client ?? assert.fail(`${this.name} is not connected`)
  }

  async get<T>(path: string, query: Record<string, string | boolean> = {}): Promise<T> {
    return (await this.client.json('GET', path, { query })) as T
  }

  async primary(): Promise<string> {
    return (await this.get<{ Config: { PrimaryDatacenter: string } }>('/v1/agent/self')).Config.PrimaryDatacenter
  }

  /** Returns the federation's entries, as this datacenter has them. */
  async replicas(kinds: readonly string[] = KINDS): Promise<ReadonlyMap<string, Entry>> {
    type Stored = Entry & { readonly Meta?: Readonly<Record<string, string>> }
    const lists = await Promise.all(kinds.map((kind) => this.get<Stored[]>(`/v1/config/${kind}`)))
    return new Map(
      lists.flat().map((entry) => {
        const owner = entry.Meta?.['consul.hashicorp.com/source-datacenter']
        const hasCopies = Boolean(entry.Meta?.['hanse/copies'])
        return [keyOf(entry), { ...essentials(entry), ...(owner && { owner, hasCopies }) }]
      }),
    )
  }

  /** Returns the names of the local entries, without tombstones. */
  async localNames(kind: string): Promise<readonly string[]> {
    return (await this.get<Entry[]>(`/v1/local-config/${kind}`)).map(({ Name }) => Name)
  }

  /**
   * Notes the entries that a rollback of the primary has brought back after this cluster had released them. A controller
   * releases an entry only when it sees the resource go, so they stay until the resource is applied again.
   */
  async noteOrphans(): Promise<void> {
    for (const [key, replica] of await this.replicas())
      if (replica.owner === this.name && !this.manifests.has(key)) this.#orphans.set(key, contentOf(replica))
  }

  /** An orphan that a command has edited is still one. */
  noteEdit(key: string, edited: Entry | undefined): void {
    if (this.#orphans.has(key)) this.#orphans.set(key, contentOf(edited))
  }

  /** Like `replicas()`, but the orphans have no owner. */
  async replicasForModel(): Promise<ReadonlyMap<string, Entry>> {
    const replicas = new Map(await this.replicas())
    for (const [key, content] of this.#orphans) {
      const { owner, ...ownerless } = replicas.get(key) ?? { Kind: '', Name: '' }
      const isAdopted = contentOf(this.manifests.get(key)) === content
      if (owner === this.name && contentOf(ownerless) === content && !isAdopted) replicas.set(key, ownerless)
      else this.#orphans.delete(key)
    }
    return replicas
  }

  /** Runs one round of the controller's tasks for these kinds. They run concurrently, as in the controller. */
  async reconcile(kinds: readonly string[], primaryDatacenter: string): Promise<void> {
    const place = { datacenter: this.name, primaryDatacenter }
    const options = { isInvited: this.name !== 'dc1', needsGrants: true }
    const rounds = kinds.map(kindOf).map((kind) => {
      const objects = [...this.#kube.objects].flatMap(([path, object]) =>
        path.includes(`/${kind.plural}/`) ? object : [],
      )
      const repeatFilter = new MessageDeduplicator(systemClock)
      const dependencies = { api: this.#api, client: this.client, clock: systemClock, log: silentLogger, repeatFilter }
      return reconcileConfigEntries(kind, objects, place, dependencies, NAMING, options)
    })
    const results = await Promise.allSettled(rounds)
    this.errors = results.flatMap((each) => (each.status === 'rejected' ? errorMessageOf(each.reason) : []))
  }

  close(): void {
    this.#api.close()
    this.#client?.close()
  }

  #at(path: string): CustomResourceObject | undefined {
    return this.#kube.objects.get(path)
  }

  #store(path: string, object: CustomResourceObject): object {
    const stored = this.#kube.put(path, object)
    if (object.metadata.deletionTimestamp && !object.metadata.finalizers?.length) this.#kube.delete(path)
    return stored
  }
}
