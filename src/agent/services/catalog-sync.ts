/**
 * Anti-entropy: syncs this agent's services and checks to the catalog. Each change is synced immediately, and a full
 * sync runs after a restore and once a minute.
 *
 * Concurrent changes are batched into one pass, with one registration per service and its checks. Only differences are
 * written. Services and checks of this node that exist only in the catalog are removed, except the "consul" service and
 * the `serfHealth` check. A failed write is retried with backoff and does not block other services.
 */
import { isDeepStrictEqual } from 'node:util'
import { Backoff, type BackoffLimits, type Clock, errorMessageOf, type Logger, type Random, type Timer } from '#base'
import { DeregisterRequest, type HealthCheck, type NodeService, RegisterRequest } from '#codec'
import { catalog, type RpcEndpoints, withoutVirtualIpTags } from '#endpoints'
import type { ReadTx, State } from '#state'
import { CONSUL_SERVICE_NAME, SERF_HEALTH_CHECK_ID } from '../members/member-registration.ts'
import { localServiceError } from './errors.ts'

const FULL_SYNC_INTERVAL_MS = 60_000
/**
 * Backoff for failed syncs. The first delay is short, because the datacenter does not know about a service or its
 * health until a sync succeeds.
 */
const RETRY: BackoffLimits = { minMs: 250, maxMs: 15_000 }
/** Maximum number of concurrent registrations. */
const MAX_CONCURRENT_WRITES = 32
/**
 * Checks per registration request. The number is small enough that a registration fits in one store transaction, even
 * with the longest check outputs.
 */
const CHECKS_PER_SYNC_REQUEST = 16

/** The agent's local state, which is the source of truth for the catalog. */
export interface LocalAgentState {
  services(): readonly NodeService[]
  service(id: string): NodeService | undefined
  checksOf(serviceId: string): readonly HealthCheck[]
  check(id: string): HealthCheck | undefined
  /**
   * Whether a change to this check's output is being debounced. Such a change does not trigger a catalog write by
   * itself.
   */
  isOutputDeferred(checkId: string): boolean
}

export interface CatalogSyncDependencies {
  readonly endpoints: RpcEndpoints
  readonly state: State
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly records: LocalAgentState
  /** Receives the catalog's tags for a service with `EnableTagOverride`. */
  readonly onTags: (serviceId: string, tags: readonly string[]) => void
}

/** Why a service needs syncing: the service definition changed, or only the service's checks changed. */
type Reason = 'service' | 'checks'

export class CatalogSync {
  readonly #node: string
  readonly #dependencies: CatalogSyncDependencies
  /** Service IDs to sync. "" stands for the node-level checks. */
  #dirty = new Map<string, Reason>()
  #full = true
  #timer: Timer | undefined
  #fullTimer: Timer | undefined
  #retryTimer: Timer | undefined
  #pass: Promise<void> = Promise.resolve()
  #scheduled: PromiseWithResolvers<void> | undefined
  readonly #backoff: Backoff
  #forget = () => {}
  #stopped = false
  /**
   * Caches comparison results: maps a local record to the catalog record that compared equal to it. Records are
   * immutable, so a result stays valid for the same two objects.
   */
  readonly #equal = new WeakMap<object, object>()

  constructor(node: string, dependencies: CatalogSyncDependencies) {
    this.#node = node
    this.#dependencies = dependencies
    this.#backoff = new Backoff(RETRY, dependencies.random)
  }

  /** Resolves after the first full sync, whether or not it succeeded. */
  start(): Promise<void> {
    const all = () => {
      this.#full = true
      void this.#schedule()
    }
    this.#fullTimer = this.#dependencies.clock.every(FULL_SYNC_INTERVAL_MS, all)
    this.#forget = this.#dependencies.state.onRestored(all)
    return this.#schedule()
  }

  stop(): Promise<void> {
    this.#stopped = true
    this.#forget()
    this.#timer?.cancel()
    this.#fullTimer?.cancel()
    this.#retryTimer?.cancel()
    this.#scheduled?.resolve()
    return this.#pass
  }

  /** Marks a service or its checks as changed ("" for node-level checks). Resolves after the sync attempt. */
  changed(serviceId: string, change: Reason = 'checks'): Promise<void> {
    if (this.#dirty.get(serviceId) !== 'service') this.#dirty.set(serviceId, change)
    return this.#schedule()
  }

  #schedule(): Promise<void> {
    if (this.#stopped) return Promise.resolve()
    if (this.#scheduled) return this.#scheduled.promise
    const scheduled = Promise.withResolvers<void>()
    this.#scheduled = scheduled
    this.#timer = this.#dependencies.clock.after(0, () => {
      this.#pass = this.#pass.then(async () => {
        this.#scheduled = undefined
        await this.#run()
        scheduled.resolve()
      })
    })
    return scheduled.promise
  }

  async #run(): Promise<void> {
    if (this.#stopped) return
    const full = this.#full
    const dirty = this.#dirty
    this.#full = false
    this.#dirty = new Map()
    const failed = new Map<string, unknown>()
    try {
      await inParallel(this.#tasks(full, dirty), failed)
    } catch (error) {
      this.#full ||= full
      for (const [id, change] of dirty) if (!this.#dirty.has(id)) this.#dirty.set(id, change)
      failed.set('', error)
    }
    for (const id of failed.keys()) if (!this.#dirty.has(id)) this.#dirty.set(id, dirty.get(id) ?? 'checks')
    if (failed.size > 0) this.#retry(failed)
    else this.#backoff.reset()
  }

  #retry(failed: ReadonlyMap<string, unknown>): void {
    const [[id = '', error] = []] = failed
    this.#dependencies.log.warn('failed to sync local services to the catalog, retrying', {
      ...(id === '' ? {} : { service: id }),
      error: errorMessageOf(error),
    })
    this.#retryTimer?.cancel()
    if (!this.#stopped)
      this.#retryTimer = this.#dependencies.clock.after(this.#backoff.nextMs(), () => void this.#schedule())
  }

  /** Computes the writes needed, by service. @throws NODE_NOT_IN_CATALOG */
  #tasks(full: boolean, dirty: ReadonlyMap<string, Reason>): readonly Task[] {
    return this.#dependencies.state.read((tx) => {
      if (!tx.nodes.get(this.#node)) throw localServiceError('NODE_NOT_IN_CATALOG', { node: this.#node })
      const ids = full ? new Set([...dirty.keys(), ...this.#allIds(tx)]) : dirty.keys()
      return [...ids].flatMap((id) => this.#tasksOf(tx, id, dirty.get(id)))
    }).value
  }

  /**
   * Yields "" (for the node-level checks) and the ID of every service that the catalog or this agent has for this node.
   */
  *#allIds(tx: ReadTx): Iterable<string> {
    yield ''
    for (const service of this.#dependencies.records.services()) yield service.ID
    for (const service of tx.services.ofNode(this.#node)) yield service.ID
  }

  #tasksOf(tx: ReadTx, id: string, change: Reason | undefined): Task[] {
    const { records } = this.#dependencies
    const service = id === '' ? undefined : records.service(id)
    const held = id === '' ? undefined : tx.services.get(this.#node, id)
    const task = (run: Task['run']): Task => ({ id, run })
    if (held && !service && id !== CONSUL_SERVICE_NAME) return [task(() => this.#deregister({ ServiceID: id }))]
    const gone = tx.checks
      .forInstance(this.#node, id)
      .filter(
        (check) => check.ServiceID === id && check.CheckID !== SERF_HEALTH_CHECK_ID && !records.check(check.CheckID),
      )
    const tasks = gone.map((check) => task(() => this.#deregister({ CheckID: check.CheckID })))
    const wanted = service && held && change !== 'service' ? this.#withCatalogTags(service, held) : service
    const checks = records
      .checksOf(id)
      .filter((check) => !this.#sameCheck(check, tx.checks.get(this.#node, check.CheckID)))
    const serviceDiffers = wanted !== undefined && !this.#sameService(wanted, held)
    if (!serviceDiffers && checks.length === 0) return tasks
    return [...tasks, task(() => this.#register(serviceDiffers ? wanted : null, checks))]
  }

  /**
   * Returns the service with the tags from the catalog, if `EnableTagOverride` is set. The catalog's tags take
   * precedence unless the service was just registered on this agent.
   */
  #withCatalogTags(service: NodeService, held: NodeService): NodeService {
    if (!service.EnableTagOverride || isDeepStrictEqual(service.Tags, held.Tags)) return service
    this.#dependencies.onTags(service.ID, held.Tags ?? [])
    return { ...service, Tags: held.Tags }
  }

  /** Compares a local service with its catalog record, ignoring the virtual IPs that the catalog assigns. */
  #sameService(local: NodeService, held: NodeService | undefined): boolean {
    if (held === undefined || this.#equal.get(local) === held) return held !== undefined
    const plain = (service: NodeService) => ({ ...withoutVirtualIpTags(service), CreateIndex: 0, ModifyIndex: 0 })
    const same = isDeepStrictEqual(plain(local), plain(held))
    if (same) this.#equal.set(local, held)
    return same
  }

  /** Compares a local check with its catalog record, ignoring the service name and tags that the catalog fills in. */
  #sameCheck(local: HealthCheck, held: HealthCheck | undefined): boolean {
    if (held === undefined || this.#equal.get(local) === held) return held !== undefined
    const output = this.#dependencies.records.isOutputDeferred(local.CheckID) ? { Output: '' } : {}
    const plain = (check: HealthCheck) => {
      return { ...check, Node: '', ServiceName: '', ServiceTags: null, CreateIndex: 0, ModifyIndex: 0, ...output }
    }
    const same = isDeepStrictEqual(plain(local), plain(held))
    if (same && local.Output === held.Output) this.#equal.set(local, held)
    return same
  }

  async #register(service: NodeService | null, checks: readonly HealthCheck[]): Promise<void> {
    for (let from = 0; from === 0 || from < checks.length; from += CHECKS_PER_SYNC_REQUEST) {
      const request = RegisterRequest.of({
        Node: this.#node,
        SkipNodeUpdate: true,
        Service: from === 0 ? service : null,
        Checks: checks.slice(from, from + CHECKS_PER_SYNC_REQUEST),
      })
      await this.#dependencies.endpoints.call(catalog.register, request, { internal: true })
    }
  }

  async #deregister(what: { ServiceID: string } | { CheckID: string }): Promise<void> {
    await this.#dependencies.endpoints.call(catalog.deregister, DeregisterRequest.of({ Node: this.#node, ...what }), {
      internal: true,
    })
  }
}

interface Task {
  /** The service ID. */
  readonly id: string
  readonly run: () => Promise<void>
}

/** Runs all tasks with bounded concurrency, continuing after failures. Errors are recorded in `failed`, by service. */
async function inParallel(tasks: readonly Task[], failed: Map<string, unknown>): Promise<void> {
  let next = 0
  const worker = async () => {
    for (let task = tasks[next++]; task; task = tasks[next++]) {
      try {
        await task.run()
      } catch (error) {
        failed.set(task.id, error)
      }
    }
  }
  await Promise.all(Array.from({ length: Math.min(MAX_CONCURRENT_WRITES, tasks.length) }, worker))
}
