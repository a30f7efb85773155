/**
 * Gateway API controller: plans Gateways and routes, and publishes the result to the servers.
 *
 * Each public step runs as its own reconcile task, so that an unreachable primary datacenter delays only the config
 * entries. No step acts before read() has made a plan from informers that have synced, or that RBAC forbids.
 */

import { isDeepStrictEqual } from 'node:util'
import type { HttpClient } from '#client'
import type { InformerDependencies } from '../../api/informer.ts'
import { kubernetesError } from '../../errors.ts'
import type { PublishablePlan } from '../../gateway-api/held-plan.ts'
import { type RoutePlan, routeIdOf } from '../../gateway-api/planned-route.ts'
import { applyServerRejection, rejectUnservableParents } from '../../gateway-api/route-status.ts'
import { UnknownKinds } from '../../gateway-api/unknown-kinds.ts'
import type { NamespacesByServiceName } from '../../registration/pod-registrations.ts'
import type { LocalAndPrimaryDatacenters } from '../entries/entry-copies.ts'
import { type ControllerSettings, hasExternalServers, joinsByInvitation } from '../settings.ts'
import { GatewayApiConfigEntrySync } from './gateway-api-entries.ts'
import { GatewayApiInformers } from './gateway-api-informers.ts'
import { GatewayApiRecordSync } from './gateway-api-records.ts'
import { GatewayApiRouteReconciler } from './gateway-api-routes.ts'
import { type DesiredGateway, GatewayReconciler } from './gateway-workloads.ts'
import { JwtPolicyReconciler } from './jwt-policies.ts'
import { NewBackendGate } from './new-backends.ts'
import type { ServiceEndpointsLookup } from './plaintext-backends.ts'
import type { ServiceRecordLookup } from './service-parents.ts'

/** Resync interval: cached Gateway and route records older than this are read again from the servers. */
const RESYNC_MS = 25_000

interface Plan extends PublishablePlan {
  readonly unknownKinds: readonly string[]
  readonly foreignEntries: ReadonlySet<string>
}

export class GatewayApiController {
  readonly #settings: ControllerSettings
  readonly #dependencies: InformerDependencies
  readonly #informers: GatewayApiInformers
  readonly #gateways: GatewayReconciler
  readonly #routes: GatewayApiRouteReconciler
  readonly #jwt: JwtPolicyReconciler
  readonly #entries: GatewayApiConfigEntrySync
  readonly #records = new GatewayApiRecordSync()
  readonly #newBackends = new NewBackendGate()
  #plan: Plan | undefined
  #resyncedMs = Number.NEGATIVE_INFINITY

  /** Sets up the Gateway API informers. @param onChange - called when the plan must be recomputed */
  constructor(settings: ControllerSettings, dependencies: InformerDependencies, onChange: () => void) {
    this.#settings = settings
    this.#dependencies = dependencies
    this.#informers = new GatewayApiInformers(dependencies, onChange)
    this.#gateways = new GatewayReconciler(settings, dependencies, this.#informers)
    this.#routes = new GatewayApiRouteReconciler(settings, dependencies, this.#informers)
    this.#jwt = new JwtPolicyReconciler(dependencies, this.#informers)
    this.#entries = new GatewayApiConfigEntrySync(onChange)
  }

  /** The gateways that should exist. */
  get wanted(): readonly DesiredGateway[] {
    return this.#gateways.wanted
  }

  /** Whether `wanted` is complete. */
  get knowsGateways(): boolean {
    return this.#plan !== undefined && !this.#plan.unknownKinds.includes('Gateway')
  }

  /** Whether RBAC allows listing every kind. A single referenced object may still be forbidden. */
  get knowsAllKinds(): boolean {
    return this.#plan?.unknownKinds.length === 0
  }

  /** @throws KINDS_FORBIDDEN if the plan had to do without a kind */
  assertNothingUnknown(): void {
    if (this.#plan === undefined) return
    const { gateways, routes, unknownKinds } = this.#plan
    const heldGateways = gateways.filter(({ heldBy }) => heldBy)
    const heldRoutes = routes.filter(({ heldBy, parents, record }) => heldBy && (record || parents.length > 0))
    const held = [...heldGateways, ...heldRoutes, ...gateways.flatMap(({ listenerSets }) => listenerSets)]
    const kinds = new Set([...unknownKinds, ...held.flatMap(({ heldBy }) => heldBy ?? [])])
    if (kinds.size === 0) return
    throw kubernetesError('KINDS_FORBIDDEN', {
      kinds: [...kinds].sort().join(', '),
      gateways: this.knowsGateways ? heldGateways.length : this.#plan.records.length,
      routes: heldRoutes.length,
    })
  }

  /** Reads what the servers have stored, once. Without it, read() would tear down an invalid or held Gateway. */
  async loadLastGood(client: HttpClient): Promise<void> {
    if (this.#plan !== undefined) return
    await this.#records.read(client)
    await this.#entries.readGateways(client, this.#settings)
  }

  /**
   * Recomputes the plan from the current Kubernetes objects.
   *
   * @param podNamespaces - the namespaces whose pods are registered as each service
   * @returns whether `wanted` has changed, and whether write() has new work
   */
  async read(podNamespaces: NamespacesByServiceName = new Map()): Promise<{ gateways: boolean; entries: boolean }> {
    const forbidden = await this.#informers.sync()
    // Without its class or its Deployment, nothing shows that a Gateway without a record is this release's.
    const isOwnerUnknown = forbidden.includes('GatewayClass') && forbidden.includes('Deployment')
    const unknownKinds = isOwnerUnknown ? [...forbidden, 'Gateway'] : forbidden
    const before = this.#plan && this.wanted
    const shared = {
      ...this.#routes.shared(),
      ...this.#jwt.inputs(),
      unknown: new UnknownKinds(unknownKinds, this.#records.records),
      foreignEntries: this.#entries.foreign,
      gatewaySourceOf: this.#records.gatewaySourceOf,
    }
    const gateways = await this.#gateways.plan(shared, this.#entries.hasOwnGateway)
    const plan = await this.#routes.plan(gateways.parents, shared, podNamespaces, this.#records, gateways.complete)
    gateways.adopt(plan.gateways)
    this.#plan = { ...plan, unknownKinds, foreignEntries: shared.foreignEntries }
    return {
      gateways: !isDeepStrictEqual(before, this.wanted),
      entries: this.#entries.plan(plan.entries, plan.heldEntries, shared.foreignEntries),
    }
  }

  /** Reconciles the gateway workloads with the plan. */
  run(): Promise<void> {
    return this.#gateways.run(this.#entries.own, this.#published())
  }

  /** Updates the status of GatewayClasses, Gateways and ListenerSets. */
  updateStatus(): Promise<void> {
    return this.#gateways.updateStatus()
  }

  /** Updates the status of routes and policies. */
  async updateRouteStatus(): Promise<void> {
    // Some status conditions depend on the Hanse servers' state, so a new leader must query the servers before it
    // overwrites those conditions.
    if (this.#plan === undefined || !this.#hasAskedServers) return
    const gaps = {
      foreignEntries: this.#plan.foreignEntries,
      writesEntries: !joinsByInvitation(this.#settings) && !hasExternalServers(this.#settings),
    }
    // A route's status describes what the servers have, so it waits until they have answered the write.
    const settled = this.#plan.routes.filter((plan) => this.#records.isSettled(routeIdOf(plan), plan.record))
    const routes = settled.map((plan) =>
      rejectUnservableParents(applyServerRejection(plan, this.#rejectionOf(plan)), gaps),
    )
    const { policies, gateways, records } = this.#plan
    const theirs = this.#gateways.parentsOfOtherReleases()
    await this.#routes.updateStatus({ routes, policies }, theirs)
    const isStored = records.every(
      (each) => !each.Listeners?.some(({ Access }) => Access) || this.#records.isStored(each),
    )
    await this.#jwt.updateStatus(isStored && this.knowsGateways ? gateways : undefined, theirs)
  }

  /** Writes the planned config entries to the primary datacenter, and deletes obsolete ones. */
  async write(client: HttpClient, place: LocalAndPrimaryDatacenters): Promise<void> {
    // Unlike records, the entries would be shared with the other clusters of the datacenter.
    if (hasExternalServers(this.#settings)) return
    if (this.#plan !== undefined) await this.#entries.write(client, place)
  }

  /**
   * Writes the planned KubernetesGateway and KubernetesRoute records to this datacenter's servers, and deletes obsolete
   * ones.
   */
  async publish(client: HttpClient): Promise<void> {
    await this.#newBackends.wait(
      () => this.#plan?.routes.flatMap(({ record }) => record ?? []) ?? [],
      this.#dependencies,
    )
    const plan = this.#plan
    if (plan === undefined) return
    const outcome = () => [
      [this.#hasAskedServers, this.#records.revision, this.#published()],
      plan.routes.map((route) => this.#rejectionOf(route)),
    ]
    const before = outcome()
    const nowMs = this.#dependencies.clock.nowMs()
    const isResync = nowMs - this.#resyncedMs >= RESYNC_MS
    try {
      if (isResync || this.#records.isStale) await this.#records.read(client)
      // Read the existing `api-gateway` config entries first, so that a new Gateway cannot take over an
      // operator-defined gateway of the same name.
      if (isResync || plan.records.some(({ Service }) => !this.#records.hasGateway(Service))) {
        await this.#entries.readGateways(client, this.#settings)
      }
      // The plan is stale, because the config entries with other owners have changed. Replanning triggers publish()
      // again.
      if (!isDeepStrictEqual(plan.foreignEntries, this.#entries.foreign)) return
      if (isResync) this.#resyncedMs = nowMs
      const routes = plan.routes.flatMap(({ record }) => record ?? [])
      await this.#records.write(client, { gateways: plan.records, routes })
    } finally {
      if (!isDeepStrictEqual(outcome(), before)) this.#informers.onChange()
    }
  }

  /** Sets the lookup for the cluster's KubernetesService records. Call it whenever the records may have changed. */
  setServiceRecords(
    recordsOf: ServiceRecordLookup,
    endpointsOf: ServiceEndpointsLookup,
    isPublished?: (key: string) => boolean,
  ): void {
    if (isPublished) this.#newBackends.isPublished = isPublished
    this.#routes.setServiceRecords(recordsOf, endpointsOf)
  }

  /**
   * Queries the servers for the inputs to route status: whether each backend without a Kubernetes Service exists in the
   * mesh, and which config entries exist for the Services that routes use as a `parentRef` or as a backend.
   */
  async readMeshNames(client: HttpClient): Promise<void> {
    await this.#routes.readMeshNames(client)
    await this.#jwt.readProviders(client)
  }

  /** Whether readMeshNames() must run before the status of some route can be computed. */
  get needsMeshNames(): boolean {
    return (
      this.#routes.hasNewParents ||
      this.#jwt.needsProviders ||
      this.#plan?.routes.some(({ isPending }) => isPending) === true
    )
  }

  get #hasAskedServers(): boolean {
    return Number.isFinite(this.#resyncedMs)
  }

  /** Service names of the gateways whose KubernetesGateway record on the servers is up to date. */
  #published(): ReadonlySet<string> {
    const stored = (this.#plan?.records ?? []).filter((gateway) => this.#records.isStored(gateway))
    return new Set(stored.map(({ Service }) => Service))
  }

  #rejectionOf({ record }: RoutePlan): string | undefined {
    return record && this.#records.rejectionOf(record)
  }
}
