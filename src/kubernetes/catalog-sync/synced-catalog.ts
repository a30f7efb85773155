/**
 * A cache of the instances that this cluster has synced, and the transactions that change them. A change to one Service
 * costs only that Service's writes, and a change of readiness only writes a check.
 */
import { hash } from 'node:crypto'
import { foldCase } from '#base'
import { clientError, type HttpClient, nonNullList } from '#client'
import { SyncedInstance, string, struct, TxnResponse } from '#codec'
import { isAgentNode, isOutsideMesh, SYNC_META_KEYS, syncedCheckId } from '#mesh'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import type { NameHold, SyncedDefinition } from './service-definition.ts'
import type { SyncedEndpoint } from './service-endpoints.ts'
import { CATALOG_SYNC_PATH } from './service-names.ts'

const INSTANCES = { path: CATALOG_SYNC_PATH, kind: nonNullList(SyncedInstance) }
const NODES = { path: '/v1/catalog/nodes', kind: nonNullList(struct('Node', { ID: string })) }
/** Keeps a transaction well within the limits of the servers and of etcd. */
const INSTANCES_PER_TRANSACTION = 24

/** What a Service should have in the catalog. */
export interface SyncedService {
  readonly definition: SyncedDefinition
  readonly endpoints: readonly SyncedEndpoint[]
}

/** The state of a Service after a transaction. */
export interface SyncProgress {
  /** Whether nothing is left to send. */
  readonly isDone: boolean
  /** Once it is done, the addresses that the servers have rejected, and why. */
  readonly rejection?: string
}

interface Change {
  readonly place: string
  /** Undefined for a deletion. */
  readonly instance?: SyncedInstance
  readonly operations: object[]
}

const digest = (text: string) => hash('sha256', text).slice(0, 16)
const placeOf = ({ Node, ID }: SyncedInstance) => `${foldCase(Node)}/${ID}`
const deletionOf = ({ Node, ID }: SyncedInstance) => ({ Service: { Verb: 'delete', Node, Service: { ID } } })

function checkOf({ Node, ID, Status }: SyncedInstance) {
  const Output = Status === 'passing' ? 'A pod at this address is ready' : 'No pod at this address is ready'
  const Check = { Node, CheckID: syncedCheckId(ID), Name: 'Kubernetes Readiness Check', ServiceID: ID, Status, Output }
  return { Check: { Verb: 'set', Check } }
}

/** Returns the changes at which a transaction failed, with the reasons. Empty if it failed as a whole. */
function findRejectedChanges(error: unknown, batch: readonly Change[]): readonly (readonly [Change, string])[] {
  if (!clientError.is(error, 'API_STATUS') || error.facts['statusCode'] !== 409) return []
  const { Errors } = TxnResponse.fromJson(JSON.parse(String(error.facts['body'])), '', { unknownKeys: 'skip' })
  const owners = batch.flatMap((change) => change.operations.map(() => change))
  return [...Map.groupBy(Errors ?? [], ({ OpIndex }) => owners[OpIndex])].flatMap(([change, [first]]) =>
    change && first ? [[change, first.What] as const] : [],
  )
}

/** Its keys are the `namespace/name` of Services. After a failed write, only `read()` makes it reliable again. */
export class SyncedCatalog {
  readonly #settings: ControllerSettings
  #registered = new Map<string, readonly SyncedInstance[]>()
  /** The instances that Consul's sync has left, by `namespace/service`. */
  #inherited = new Map<string, readonly SyncedInstance[]>()
  /** While a Service has more to send, the reasons for its rejected changes, by the digests of their operations. */
  readonly #rejected = new Map<string, Map<string, string>>()

  constructor(settings: ControllerSettings) {
    this.#settings = settings
  }

  keys(): Iterable<string> {
    return this.#registered.keys()
  }

  /** A Service has a name if it has instances with it, or Consul's sync had some in its namespace. */
  holdOf(key: string, name: string): NameHold {
    const registered = this.#registered.get(key)?.filter(({ Service }) => Service === name) ?? []
    if (registered.some(({ IsOutsideMesh }) => IsOutsideMesh)) return 'shared'
    return registered.length > 0 || this.#inherited.has(`${key.split('/')[0]}/${name}`) ? 'held' : 'none'
  }

  /** Whether all instances of a Service have this name and, if it is shared, are marked as outside the mesh. */
  isWithin(key: string, { name, hold }: { readonly name: string; readonly hold: NameHold }): boolean {
    const instances = this.#registered.get(key) ?? []
    return instances.every(({ Service, IsOutsideMesh }) => Service === name && (IsOutsideMesh || hold !== 'shared'))
  }

  countOf(key: string): number {
    return this.#registered.get(key)?.length ?? 0
  }

  /** @throws the servers' errors */
  async read(client: HttpClient): Promise<void> {
    const { cluster, catalogSync } = this.#settings
    const query = { instances: 'true', cluster, node: catalogSync.consulNodeName, tag: catalogSync.k8sTag }
    const all = await client.get(INSTANCES, { query })
    const { own = [], inherited = [] } = Object.groupBy(all, ({ Name }) => (Name === '' ? 'inherited' : 'own'))
    this.#registered = Map.groupBy(own, ({ Namespace, Name }) => `${Namespace}/${Name}`)
    this.#inherited = Map.groupBy(inherited, ({ Namespace, Service }) => `${Namespace}/${Service}`)
  }

  /**
   * Creates the node if it is missing. It is never updated or deleted, because other clusters may use it.
   * @throws SYNC_NODE_TAKEN; the servers' errors
   */
  async ensureNode(client: HttpClient): Promise<void> {
    const { consulNodeName: Node } = this.#settings.catalogSync
    const filter = `Node matches "(?i)^${Node.replaceAll('.', '[.]')}$"`
    const [found] = await client.get(NODES, { query: { filter } })
    if (found && isAgentNode(found)) throw kubernetesError('SYNC_NODE_TAKEN', { node: Node })
    if (found) return
    const body = { Node, Address: '127.0.0.1', NodeMeta: { 'external-source': 'kubernetes' }, SkipNodeUpdate: true }
    await client.expect('PUT', '/v1/catalog/register', { body })
  }

  /**
   * Sends at most one transaction, so that a large Service cannot hold up the others. A rejected address is left
   * out until the rest is done.
   *
   * @param service - undefined to remove all instances
   * @throws the servers' errors
   */
  async write(client: HttpClient, key: string, service: SyncedService | undefined): Promise<SyncProgress> {
    const rejected = this.#rejected.get(key) ?? new Map<string, string>()
    this.#rejected.delete(key)
    const reasons: string[] = []
    const isRejected = ({ operations }: Change) => {
      const reason = rejected.size > 0 ? rejected.get(digest(JSON.stringify(operations))) : undefined
      return reason !== undefined && reasons.push(reason) > 0
    }
    const held = new Map(this.#registered.get(key)?.map((each) => [placeOf(each), each]))
    const gone = new Map(held)
    const checks: Change[] = []
    const puts: Change[] = []
    for (const { instance, registration } of service ? this.#instancesOf(key, service) : []) {
      const place = placeOf(instance)
      const before = held.get(place)
      gone.delete(place)
      const isChanged = before?.Content !== instance.Content || before.Address !== instance.Address
      const put = isChanged && { place, instance, operations: [registration(), checkOf(instance)] }
      if (put && !isRejected(put)) puts.push(put)
      else if (before && before.Status !== instance.Status) {
        const check = { place, instance: { ...before, Status: instance.Status }, operations: [checkOf(instance)] }
        if (!isRejected(check)) checks.push(check)
      }
    }
    const deletions = [...gone].map(([place, each]): Change => ({ place, operations: [deletionOf(each)] }))
    // Alternate, so that a Service whose addresses all change neither runs empty nor grows beyond its limit.
    const half = INSTANCES_PER_TRANSACTION / 2
    const changes = [...checks, ...deletions.slice(0, half), ...puts, ...deletions.slice(half)]
    const others = reasons.length > 1 ? ` (and ${reasons.length - 1} more)` : ''
    const done = { isDone: true, ...(reasons.length > 0 && { rejection: `${reasons[0]}${others}` }) }
    if (changes.length === 0) return done
    const batch = changes.slice(0, INSTANCES_PER_TRANSACTION)
    try {
      await client.expect('PUT', '/v1/txn', { body: batch.flatMap(({ operations }) => operations) })
    } catch (error) {
      const found = findRejectedChanges(error, batch)
      // A deletion is never left out, because the caller may depend on it.
      if (found.length === 0 || found.some(([{ instance }]) => !instance)) throw error
      for (const [{ instance, operations }, reason] of found)
        rejected.set(digest(JSON.stringify(operations)), `the servers reject ${instance?.Address}: ${reason}`)
      this.#rejected.set(key, rejected)
      return { isDone: false }
    }
    for (const { place, instance } of batch) {
      if (instance) held.set(place, instance)
      else held.delete(place)
    }
    if (held.size > 0) this.#registered.set(key, [...held.values()])
    else this.#registered.delete(key)
    if (batch.length === changes.length) return done
    if (rejected.size > 0) this.#rejected.set(key, rejected)
    return { isDone: false }
  }

  #instancesOf(key: string, { definition, endpoints }: SyncedService) {
    const { cluster, catalogSync } = this.#settings
    const [Namespace = '', Name = ''] = key.split('/')
    const [Node, Service] = [catalogSync.consulNodeName, definition.Service]
    const Content = digest(JSON.stringify(definition))
    const Meta = { ...definition.Meta, [SYNC_META_KEYS.content]: Content }
    const shared = { Node, Service, Namespace, Name, Content, IsOutsideMesh: isOutsideMesh(definition) }
    return endpoints.map(({ address: Address, port: Port, isReady }) => {
      const ID = `${Service}-${digest(`${cluster} ${key} ${Address} ${Port}`)}`
      return {
        instance: { ...shared, ID, Address, Status: isReady ? 'passing' : 'critical' },
        registration: () => ({ Service: { Verb: 'set', Node, Service: { ...definition, ID, Address, Port, Meta } } }),
      }
    })
  }

  /**
   * Removes what Consul's sync has left, once all Services have been written. With external servers, Consul's sync may
   * still run in another cluster, so a service counts as this cluster's only if one of its addresses does.
   *
   * @throws the servers' errors
   */
  async removeInherited(client: HttpClient): Promise<void> {
    if (this.#inherited.size === 0) return
    const endpointOf = ({ Namespace, Service, Address }: SyncedInstance) => `${Namespace}/${Service}/${Address}`
    const own = new Set([...this.#registered.values()].flat().map(endpointOf))
    const replaced = [...this.#inherited.values()]
      .filter((instances) => this.#settings.cluster === '' || instances.some((each) => own.has(endpointOf(each))))
      .flat()
    while (replaced.length > 0)
      await client.expect('PUT', '/v1/txn', { body: replaced.splice(0, INSTANCES_PER_TRANSACTION).map(deletionOf) })
    this.#inherited.clear()
  }
}
