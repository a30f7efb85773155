/**
 * The controller's reconcile tasks for gateways: Gateway API workloads, ACL objects, catalog registration and cleanup.
 */

import { HOUR_MS, MINUTE_MS, SECOND_MS } from '#base'
import { fetchActiveGossipKey } from '#federation'
import { Informer } from '../../api/informer.ts'
import { isRefusal, throwMostUrgent } from '../../api/rejections.ts'
import { PODS, type Pod, SERVICES, type Service } from '../../api/resources.ts'
import { kubernetesError } from '../../errors.ts'
import type { NamespacesByServiceName } from '../../registration/pod-registrations.ts'
import { COMPONENT_AUTH_METHOD } from '../acl/acl-objects.ts'
import { reconcileApiGatewayAcl } from '../acl/acl-setup.ts'
import { reconcileFederationSecret } from '../federation/federation-secret.ts'
import { readRotatedReplicationToken, readServerCAs } from '../federation/trust-api.ts'
import { GatewayApiController } from '../gateway-api/api-gateways.ts'
import { DefaultGatewayClassInstaller } from '../gateway-api/default-gateway-class.ts'
import { GatewayApiRecordSync } from '../gateway-api/gateway-api-records.ts'
import type { DesiredGateway } from '../gateway-api/gateway-workloads.ts'
import type { ServiceEndpointsLookup } from '../gateway-api/plaintext-backends.ts'
import type { ServiceRecordLookup } from '../gateway-api/service-parents.ts'
import { Latch } from '../latch.ts'
import type { LeaderTasks } from '../leader-tasks.ts'
import type { Reconciler } from '../reconciler.ts'
import { joinsByInvitation } from '../settings.ts'
import {
  buildEdgeGatewayInstances,
  buildMeshGatewayInstances,
  deregisterObsoleteGateways,
  type GatewayInstance,
  reconcileGatewayInstances,
  withLocalities,
} from './gateway-catalog.ts'
import { WaitingGateways } from './waiting-gateways.ts'

const MESH_GATEWAY = 'mesh-gateway'
const EDGE_GATEWAYS = 'ingress-gateway,terminating-gateway,api-gateway'

export class GatewayReconcileTasks {
  readonly #tasks: LeaderTasks
  #apiGateways: GatewayApiController | undefined
  readonly #apiGatewaysKnown: Latch
  #podNamespaces: NamespacesByServiceName = new Map()
  readonly #podNamespacesKnown: Latch
  #planning: Reconciler | undefined
  #meshGateways: (() => Promise<readonly GatewayInstance[]>) | undefined

  constructor(tasks: LeaderTasks) {
    this.#tasks = tasks
    this.#apiGatewaysKnown = new Latch(tasks.dependencies.signal)
    this.#podNamespacesKnown = new Latch(tasks.dependencies.signal)
  }

  start(): void {
    const { meshGateway, apiGateways, injection, acls } = this.#tasks.settings
    if (meshGateway.enabled) this.#startMeshGatewayTasks()
    if (!injection.enabled) this.#podNamespacesKnown.resolve()
    const access = acls.manage ? this.#reconcileAcl() : undefined
    const dependents = [access, this.#startEdgeGatewayTask(), this.#startCleanupTasks()]
    if (apiGateways.enabled) this.#startGatewayApiTasks(dependents)
    else this.#removeGatewayApiRecords()
  }

  /**
   * Deletes all Gateway and route records when the Gateway API is disabled, so that sidecars stop applying the routes.
   */
  #removeGatewayApiRecords(): void {
    this.#apiGatewaysKnown.resolve()
    this.#tasks.startPublisher('Gateway API records', HOUR_MS, async () => {
      await this.#tasks.localAclReady.promise
      const [records, client] = [new GatewayApiRecordSync(), this.#tasks.servers.as('local')]
      await records.read(client)
      await records.write(client, { gateways: [], routes: [] })
    })
  }

  /** Sets the lookup for KubernetesService records. Routes whose `parentRef` is a Service need these records. */
  setServiceRecords(
    recordsOf: ServiceRecordLookup,
    endpointsOf: ServiceEndpointsLookup,
    isPublished: (key: string) => boolean,
  ): void {
    this.#apiGateways?.setServiceRecords(recordsOf, endpointsOf, isPublished)
  }

  /**
   * Records which namespaces each service's pods run in. A route needs a ReferenceGrant to reach pods outside its own
   * namespace.
   */
  setPodNamespaces(namespaces: NamespacesByServiceName): void {
    this.#podNamespacesKnown.resolve()
    if (namespaces === this.#podNamespaces) return
    this.#podNamespaces = namespaces
    this.#planning?.trigger()
  }

  /**
   * Reconciles the ACL objects of API gateways. This is a separate task, so that a faulty Gateway cannot block the ACL
   * setup of the release's own components.
   */
  #reconcileAcl(): Reconciler {
    const { settings } = this.#tasks
    const everyMs = settings.apiGateways.enabled ? 30 * SECOND_MS : HOUR_MS
    return this.#tasks.start('ACL objects of gateways', everyMs, async () => {
      await Promise.all([this.#tasks.localAclReady.promise, this.#apiGatewaysKnown.promise])
      const inRelease = (this.#apiGateways?.wanted ?? []).filter(({ placement }) => placement === undefined)
      await reconcileApiGatewayAcl(this.#tasks.management(), settings, inRelease)
    })
  }

  #startMeshGatewayTasks(): void {
    const { settings } = this.#tasks
    const { name, namespace, release, meshGateway, federation } = settings
    const onChange = () => {
      for (const task of [catalog, secret]) task?.trigger()
    }
    const labelSelector = `component=${MESH_GATEWAY},release=${release}`
    const pods = new Informer<Pod>({ resource: PODS, namespace, labelSelector, onChange }, this.#tasks.dependencies)
    const service = new Informer<Service>(
      { resource: SERVICES, namespace, fieldSelector: `metadata.name=${name}-mesh-gateway`, onChange },
      this.#tasks.dependencies,
    )
    const instances = async (): Promise<readonly GatewayInstance[]> => {
      await Promise.all([pods.ready, service.ready, this.#tasks.secrets.ready])
      return buildMeshGatewayInstances(settings, pods.all, service.get(`${name}-mesh-gateway`))
    }
    this.#meshGateways = instances
    const waiting = new WaitingGateways({ namespace, labelSelector, onChange }, this.#tasks.dependencies)
    const catalog = this.#tasks.start('mesh gateways in the catalog', 30 * SECOND_MS, async () => {
      const found = await waiting.mark(await instances(), pods.all, { name: `${name}-mesh-gateway`, namespace })
      await this.#tasks.localAclReady.promise
      const gateway = { kind: MESH_GATEWAY, name: meshGateway.service }
      await reconcileGatewayInstances(this.#tasks.servers.as('local'), gateway, found, settings.cluster)
    })
    const secret = federation.createSecret
      ? this.#tasks.start('the federation secret', MINUTE_MS, async () => {
          await this.#tasks.localAclReady.promise
          await this.writeFederationSecret()
        })
      : undefined
    if (secret !== undefined) this.#tasks.secrets.onChange(() => secret.trigger())
  }

  /** Brings the federation secret up to date, if the release has one and this datacenter is still the primary. */
  async writeFederationSecret(): Promise<void> {
    const { settings, names, secrets, primary } = this.#tasks
    if (!settings.federation.createSecret || !primary.isHere || this.#meshGateways === undefined) return
    const gateways = await this.#meshGateways()
    const client = this.#tasks.management()
    const gossipKey = names.gossipKey.secretName === '' ? undefined : await fetchActiveGossipKey(client)
    const replicationToken = settings.acls.manage ? await readRotatedReplicationToken(client) : undefined
    const inUse = { gossipKey, replicationToken, serverCAs: await readServerCAs(client) }
    await reconcileFederationSecret(settings, names, gateways, inUse, secrets)
  }

  /** Registers ingress, terminating and API gateways in the catalog. */
  #startEdgeGatewayTask(): Reconciler | undefined {
    const { name: prefix, namespace, release, gateways, apiGateways, cluster } = this.#tasks.settings
    if (gateways.length === 0 && !apiGateways.enabled) return undefined
    const scope = apiGateways.allNamespaces ? {} : { namespace }
    const query = { ...scope, labelSelector: `component in (${EDGE_GATEWAYS}),release=${release}` }
    const onChange = () => task.trigger()
    const pods = new Informer<Pod>({ resource: PODS, ...query, onChange }, this.#tasks.dependencies)
    const services = new Informer<Service>({ resource: SERVICES, ...query, onChange }, this.#tasks.dependencies)
    const waiting = new WaitingGateways({ ...query, onChange }, this.#tasks.dependencies)
    const { nodes } = this.#tasks
    nodes?.onChange(onChange)
    const run = async () => {
      await Promise.all([pods.ready, services.ready, nodes?.ready, this.#tasks.localAclReady.promise])
      const problems: unknown[] = []
      for (const gateway of this.edgeGateways) {
        const place = gateway.placement ?? { namespace, shortName: gateway.name }
        const own = pods.all.filter(
          ({ metadata }) => metadata.namespace === place.namespace && metadata.labels?.['gateway'] === place.shortName,
        )
        const name = `${prefix}-${place.shortName}`
        const service = services.get(name, place.namespace)
        const found = buildEdgeGatewayInstances(gateway, own, service, gateway.placement !== undefined)
        const instances = withLocalities(await waiting.mark(found, own, { name, namespace: place.namespace }), nodes)
        // A failure for one gateway must not block the others.
        await reconcileGatewayInstances(this.#tasks.servers.as('local'), gateway, instances, cluster).catch(
          (error: unknown) => problems.push(error),
        )
      }
      throwMostUrgent(problems)
    }
    const isOneGateways = (error: unknown) => isRefusal(error) || kubernetesError.is(error, 'GATEWAY_NAME_TAKEN')
    const task = this.#tasks.startPublisher('edge gateways in the catalog', 30 * SECOND_MS, run, isOneGateways)
    return task
  }

  /** The gateways listed in the Helm values, plus those defined through the Gateway API. */
  get edgeGateways(): readonly DesiredGateway[] {
    return [...this.#tasks.settings.gateways, ...(this.#apiGateways?.wanted ?? [])]
  }

  /** Cleans up the tokens of gateways and client agents that no longer exist, and the gateways' catalog entries. */
  #startCleanupTasks(): Reconciler {
    const { meshGateway, namespace, release, cluster } = this.#tasks.settings
    const labelSelector = `component in (${MESH_GATEWAY},${EDGE_GATEWAYS},client),release=${release}`
    const pods = async () => (await this.#tasks.dependencies.api.list<Pod>(PODS, namespace, { labelSelector })).items
    this.#tasks.startTokenCleanup('gateways', COMPONENT_AUTH_METHOD, pods, namespace)
    return this.#tasks.startPublisher('the cleanup of deleted gateways', HOUR_MS, async () => {
      await this.#tasks.localAclReady.promise
      // Wait until the Gateway objects have been read for the first time. Otherwise, existing API gateways would be
      // mistaken for deleted gateways.
      await this.#apiGatewaysKnown.promise
      const names = () => [
        ...(meshGateway.enabled ? [meshGateway.service] : []),
        ...this.edgeGateways.map(({ name }) => name),
      ]
      await deregisterObsoleteGateways(this.#tasks.servers.as('local'), names, cluster)
    })
  }

  /**
   * Starts the Gateway API tasks.
   * @param dependents - reconcilers to trigger when the set of gateways changes
   */
  #startGatewayApiTasks(dependents: readonly (Reconciler | undefined)[]): void {
    const gateways = new GatewayApiController(this.#tasks.settings, this.#tasks.dependencies, () =>
      this.#planning?.trigger(),
    )
    this.#apiGateways = gateways
    const planned = new Latch(this.#tasks.dependencies.signal)
    let isPlanned = false
    const plan = async () => {
      isPlanned = false
      await Promise.all([this.#podNamespacesKnown.promise, this.#tasks.localAclReady.promise])
      await gateways.loadLastGood(this.#tasks.servers.as('local'))
      const changed = await gateways.read(this.#podNamespaces)
      if (changed.gateways) for (const task of dependents) task?.trigger()
      if (changed.entries) entries.trigger()
      if (gateways.needsMeshNames) names.trigger()
      for (const task of [records, statuses, permissions]) task.trigger()
      planned.resolve()
      isPlanned = true
      if (gateways.knowsGateways) this.#apiGatewaysKnown.resolve()
      const failures: unknown[] = []
      await gateways.run().catch((error: unknown) => failures.push(error))
      await gateways.updateStatus().catch((error: unknown) => failures.push(error))
      throwMostUrgent(failures)
    }
    this.#planning = this.#tasks.startPublisher('API gateways', 30 * SECOND_MS, plan, () => isPlanned)
    const local = async () => {
      await Promise.all([planned.promise, this.#tasks.localAclReady.promise])
      return this.#tasks.servers.as('local')
    }
    const start = (name: string, run: () => Promise<void>) => this.#tasks.startSync(name, 30 * SECOND_MS, run)
    const publish = (name: string, run: () => Promise<void>) => this.#tasks.startPublisher(name, 30 * SECOND_MS, run)
    const records = publish('Gateway API records', async () => gateways.publish(await local()))
    const checkPermissions = async () => {
      await planned.promise
      gateways.assertNothingUnknown()
    }
    const permissions = this.#tasks.startPublisher(
      'Gateway API permissions',
      30 * SECOND_MS,
      checkPermissions,
      () => gateways.knowsAllKinds,
    )
    const names = publish('backends outside Kubernetes', async () => gateways.readMeshNames(await local()))
    const defaultClass = new DefaultGatewayClassInstaller(this.#tasks.settings, this.#tasks.dependencies, () =>
      creation.trigger(),
    )
    const creation = start('the GatewayClass', () => defaultClass.reconcile())
    const statuses = start('the status of routes', () => gateways.updateRouteStatus())
    const entries: Reconciler = start('config entries of API gateways', async () => {
      // A datacenter that joined by invitation is not allowed to write gateway and route config entries in the primary.
      // Its gateways are configured from the local Gateway API records alone.
      if (joinsByInvitation(this.#tasks.settings)) return
      await planned.promise
      const { client, place } = await this.#tasks.entryWriter()
      await this.#tasks.rejectedEntries.track(entries, gateways.write(client, place))
    })
  }
}
