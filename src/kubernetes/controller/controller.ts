/**
 * The Kubernetes controller of a Helm release: reconciles everything that the Hanse servers, the gateways and other
 * datacenters need.
 *
 * With several replicas, only the leader reconciles, but all serve the admission webhook. Reconcile tasks are
 * independent: an unreachable primary blocks config entry writes, but not gateway registration.
 */

import { setMaxListeners } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import {
  type Clock,
  HOUR_MS,
  isAclNotFound,
  type Logger,
  MINUTE_MS,
  type Random,
  SECOND_MS,
  sleep,
  uuid,
  waitForAbort,
} from '#base'
import { CertificateExpiryTracker } from '#ca'
import { ACL_TOKEN_SELF_RESOURCE, type HttpClient } from '#client'
import { KubernetesCluster } from '#codec'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeApi } from '../api/kube-api.ts'
import { allSecretNames, memberInvitationSecretRef } from '../api/object-names.ts'
import { isOutageOrDenial } from '../api/rejections.ts'
import { hasStartedWithSecret, PODS, type Pod } from '../api/resources.ts'
import { WatchSet } from '../api/watch-set.ts'
import { NamespacePolicyController } from '../audit/policy-controller.ts'
import { startCatalogSyncTasks } from '../catalog-sync/sync-tasks.ts'
import { CUSTOM_RESOURCE_KINDS } from '../definitions/custom-resources.ts'
import { serviceNamingFromSettings } from '../definitions/naming.ts'
import { kubernetesError } from '../errors.ts'
import { startAttachTask } from '../external/attach-task.ts'
import { startServerDiscovery } from '../external/server-discovery.ts'
import { ReleaseSealer } from '../recovery/release-sealer.ts'
import { CATALOG_RESYNC_MS, PodRegistrationReconciler } from '../registration/pod-registrations.ts'
import { RegistrationInformers } from '../registration/registration-informers.ts'
import { reconcileAccessRoles } from './acl/access-roles.ts'
import { APPLICATION_AUTH_METHOD, buildDesiredAclObjects } from './acl/acl-objects.ts'
import {
  type RoleNameMapping,
  reconcileAnonymousPolicy,
  reconcileAuthMethods,
  reconcileRoles,
  type TokenReviewCredentials,
  withActualRoleNames,
} from './acl/acl-setup.ts'
import {
  deleteObsoleteAuthMethods,
  probeAllSecondaryLogins,
  probeExternalLogin,
  probeSecondaryLogin,
} from './acl/login-probe.ts'
import { reconcileMetricsToken } from './acl/metrics-token.ts'
import { reconcileReplicationToken } from './acl/replication-token.ts'
import { AdmissionServer } from './admission/admission-server.ts'
import { startConfigEntryTasks, startLocalEntryCleanup } from './entries/entry-tasks.ts'
import { expectedFederationSettings, verifyFederationSecret } from './federation/received-secret.ts'
import { hasFederationManagedServerCA, readFederationMembers } from './federation/trust-api.ts'
import { startTrustTasks } from './federation/trust-tasks.ts'
import { GatewayReconcileTasks } from './gateways/gateway-tasks.ts'
import { fetchLinkedServices, type LinkedServicesByGateway } from './gateways/linked-services.ts'
import { waitForHandover } from './handover.ts'
import { Latch } from './latch.ts'
import { runWithLeaderElection } from './leader.ts'
import { LeaderTasks } from './leader-tasks.ts'
import { startMultiClusterTasks } from './multi-cluster-tasks.ts'
import { reconcilePeerings } from './peering/peerings.ts'
import { buildPodRegistrationSettings } from './pod-release.ts'
import type { Reconciler } from './reconciler.ts'
import { reportIgnoredValues } from './release-record.ts'
import { reconcileServerCertificates } from './secrets/certificates.ts'
import { checkCertificateExpiry } from './secrets/expiry.ts'
import { reconcileGossipKey } from './secrets/gossip-key.ts'
import { KubeSecretStore } from './secrets/secrets.ts'
import { type LeaseHolder, ServerLease } from './server-lease.ts'
import {
  type ControllerSettings,
  hasCaKey,
  hasExternalServers,
  isInstalledAsSecondary,
  joinsByInvitation,
  meetsFederationPrerequisites,
} from './settings.ts'
import { podsBlockingRollout } from './stuck-rollout.ts'

/** The key of the CA certificate in a federation secret. */
const FEDERATION_CA_KEY = 'caCert'
const ACL_SETUP_PATIENCE_MS = 3 * SECOND_MS

export interface ControllerDependencies {
  readonly api: KubeApi
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

/** The chart's settings and this pod's identity. */
export interface ControllerOptions {
  readonly settings: ControllerSettings
  /** Name of this pod. */
  readonly identity: string
  readonly webhookPort: number
  /**
   * The CA certificate of this cluster's Kubernetes API server. The Hanse servers call that API server to verify
   * logins.
   */
  readonly clusterCaPem: string
}

/** Runs until the signal is aborted and another replica can take over. */
export async function runController(
  options: ControllerOptions,
  dependencies: ControllerDependencies,
  signal: AbortSignal,
): Promise<void> {
  const { settings, identity } = options
  const { namespace, name, release, injection, acls } = settings
  const watches = new WatchSet()
  // Every request and reconciler adds a listener to the signal, so remove the listener limit.
  const scoped = (until: AbortSignal) => {
    setMaxListeners(0, until)
    return { ...dependencies, api: dependencies.api.until(until), signal: until, watches }
  }
  const running = new AbortController()
  // Admission ends first: after a Helm upgrade, this replica would inject pods with outdated settings.
  const admitting = new AbortController()
  const invitations = settings.members.map((member) => memberInvitationSecretRef(settings, member.name).secretName)
  const secrets = new KubeSecretStore(settings, [...allSecretNames(settings), ...invitations], scoped(running.signal))
  const informers = injection.enabled
    ? new RegistrationInformers(injection, acls.manage, scoped(running.signal), settings.catalogSync)
    : undefined
  let leader: Leader | undefined
  const leaderReconcilers = () => leader?.reconcilers ?? []
  const admission = new AdmissionServer(
    { settings, port: options.webhookPort, secrets, leaderReconcilers },
    scoped(admitting.signal),
  )
  const lease = { namespace, name: `${name}-controller`, identity, onFollowing: () => admission.onFollowing() }
  const work = (leading: AbortSignal, terms: LeaseHolder['terms']) => {
    // Tie the leader's dependencies to the `leading` signal, so that the controller stops writing when it loses the
    // Lease.
    const term = scoped(leading)
    leader = new Leader(options, term, new KubeSecretStore(settings, secrets, term), () => admission.onAccess())
    return leader.work(informers, terms)
  }
  const stop = async () => {
    await waitForHandover({ namespace, release, identity, onReplaced: () => admitting.abort() }, dependencies)
    admitting.abort()
    running.abort()
  }
  await Promise.all([
    runWithLeaderElection(lease, dependencies, work, running.signal),
    waitForAbort(signal).then(stop),
    waitForAbort(admitting.signal).then(() => admission.close()),
  ])
}

/** The reconcile tasks of one leadership term. */
class Leader {
  readonly #options: ControllerOptions
  readonly #tasks: LeaderTasks
  readonly #gateways: GatewayReconcileTasks
  /** The linked services that the terminating gateways' policies currently cover. */
  #linked: LinkedServicesByGateway = {}
  #roles: RoleNameMapping = new Map()
  #hasProbedLogin = false
  #hasAccess = false
  #lease: ServerLease | undefined

  /** Sets up the leader's tasks. @param onAccess - called once components can log in to get ACL tokens */
  constructor(
    options: ControllerOptions,
    dependencies: InformerDependencies,
    secrets: KubeSecretStore,
    onAccess: () => void,
  ) {
    this.#options = options
    this.#tasks = new LeaderTasks(options.settings, dependencies, secrets)
    this.#gateways = new GatewayReconcileTasks(this.#tasks)
    this.#tasks.localAclReady.promise.then(onAccess, () => undefined)
  }

  get reconcilers(): readonly Reconciler[] {
    return this.#tasks.reconcilers
  }

  /** @param informers - undefined if injection is disabled */
  async work(informers: RegistrationInformers | undefined, terms: LeaseHolder['terms']): Promise<void> {
    const { settings, identity: pod } = this.#options
    this.#startExpiryTask()
    this.#tasks.start('the report of ignored values', MINUTE_MS, () =>
      reportIgnoredValues(settings, this.#tasks.dependencies),
    )
    if (hasExternalServers(settings)) await this.#attach({ pod, terms })
    else {
      this.#startServerTasks()
      this.#lease = new ServerLease(this.#tasks, { pod, terms, claim: KubernetesCluster.of() })
    }
    if (!this.#tasks.dependencies.signal.aborted) this.#startMeshTasks(informers)
    await this.#tasks.stopped(() => this.#lease?.release())
  }

  /** Returns when the external servers have accepted this cluster and granted the lease, or the term has ended. */
  async #attach(holder: Omit<LeaseHolder, 'claim'>): Promise<void> {
    try {
      await startServerDiscovery(this.#tasks)
      const attachment = await startAttachTask(this.#tasks)
      this.#tasks.useAttachment(attachment)
      this.#lease = new ServerLease(this.#tasks, { ...holder, claim: attachment.claim })
      await this.#lease.acquired.promise
    } catch (error) {
      if (!this.#tasks.dependencies.signal.aborted) throw error
    }
  }

  /** Starts the tasks for the release's own servers. */
  #startServerTasks(): void {
    const { settings } = this.#options
    const material = this.#tasks.start('keys and certificates', HOUR_MS, () => this.#reconcileSecrets())
    this.#tasks.secrets.onChange(() => material.trigger())
    if (this.#tasks.names.gossipKey.secretName !== '') this.#startGossipKeyTask()
    if (isInstalledAsSecondary(settings) && !joinsByInvitation(settings)) this.#watchReceivedSecret()
    if (settings.servers.updatePartition === 0) this.#replaceServers()
    if (settings.backup.recipients.length > 0) this.#startBackupTask()
  }

  /** Starts the tasks that write to the servers. */
  #startMeshTasks(informers: RegistrationInformers | undefined): void {
    const { settings } = this.#options
    if (settings.acls.manage) this.#startAclTasks()
    else {
      this.#tasks.localAclReady.resolve()
      this.#tasks.globalAclReady.resolve()
    }
    this.#gateways.start()
    startTrustTasks(this.#tasks, () => this.#gateways.writeFederationSecret())
    if (informers) this.#startPodTasks(informers)
    if (informers) this.#startNamespacePolicyTask()
    startCatalogSyncTasks(this.#tasks, informers)
    startMultiClusterTasks(this.#tasks)
    if (settings.customResources) this.#startCustomResourceTasks(informers)
    else startLocalEntryCleanup(this.#tasks)
    if (settings.peering) this.#startPeeringTask()
  }

  /**
   * Generates the Secrets that the server pods mount, and the replication token's SecretID. In a new installation, this
   * works without a running Hanse server.
   */
  async #reconcileSecrets(): Promise<void> {
    const { settings } = this.#options
    const secrets = this.#tasks.secrets
    const names = this.#tasks.names
    await secrets.ready
    const { clock, random } = this.#tasks.dependencies
    const isCaInUse = async () => (await this.#serversStartedWith(names.caCert.secretName)).includes(true)
    await reconcileServerCertificates(settings, names, { secrets, clock, isCaInUse })
    if (!settings.acls.manage) return
    if (joinsByInvitation(settings)) {
      await this.#tasks.managementAccess.ensureLocalToken(async () => {
        const started = await this.#serversStartedWith(names.localManagementToken.secretName)
        return started.length > 0 && started.every(Boolean)
      })
    }
    if (isInstalledAsSecondary(settings) || !settings.acls.createReplicationToken) return
    // The ACL task creates the token on the servers.
    const { secretName, secretKey } = names.replicationToken
    await secrets.ensure(secretName, () => ({ [secretKey]: uuid(random) }))
  }

  /** Returns for each server pod whether it has started with a Secret mounted. */
  async #serversStartedWith(secret: string): Promise<readonly boolean[]> {
    const { namespace, release } = this.#options.settings
    const labelSelector = `component=server,release=${release}`
    const { items } = await this.#tasks.dependencies.api.list<Pod>(PODS, namespace, { labelSelector })
    return items.map((pod) => hasStartedWithSecret(secret, pod))
  }

  #startExpiryTask(): void {
    const { secrets, names, dependencies } = this.#tasks
    const tracker = new CertificateExpiryTracker()
    const task = this.#tasks.start('certificate expiry', HOUR_MS, async () => {
      await secrets.ready
      checkCertificateExpiry(names, secrets, tracker, dependencies.clock.wallMs())
    })
    secrets.onChange(() => task.trigger())
  }

  #startGossipKeyTask(): void {
    const { settings } = this.#options
    const { log } = this.#tasks.dependencies
    let canQueryServers = false
    const isKeyInUse = async () =>
      (await this.#serversStartedWith(this.#tasks.names.gossipKey.secretName)).includes(true)
    const servers = () => (canQueryServers ? this.#tasks.management() : undefined)
    const task = this.#tasks.start('the gossip key', 30 * SECOND_MS, () =>
      reconcileGossipKey(settings, this.#tasks.names, { secrets: this.#tasks.secrets, servers, isKeyInUse, log }),
    )
    this.#tasks.secrets.onChange(() => task.trigger())
    const begin = () => {
      canQueryServers = true
      task.trigger()
    }
    // The gossip key task starts before ACL login works, because the servers cannot start without the key. The task
    // queries the servers only once login works.
    this.#tasks.localAclReady.promise.then(begin, () => undefined)
  }

  /**
   * Validates the federation secret that a secondary received, to report problems before they make the secondary's
   * servers fail. The controller modifies that Secret only during a rotation.
   */
  #watchReceivedSecret(): void {
    const { tls } = this.#options.settings
    // If the Helm values reference a separate Secret for each credential, there is no federation secret to check.
    if (tls.caCert.secretKey !== FEDERATION_CA_KEY || !hasCaKey(this.#options.settings)) return
    const expected = expectedFederationSettings(this.#options.settings)
    const isCaLocal = async () =>
      hasFederationManagedServerCA(await readFederationMembers(this.#tasks.servers.as('local')).catch(() => undefined))
    const task = this.#tasks.start('the federation secret', MINUTE_MS, async (signal) => {
      await this.#tasks.secrets.ready
      const secret = this.#tasks.secrets.get(tls.caCert.secretName)
      if (secret === undefined) throw kubernetesError('SECRET_MISSING', { secret: tls.caCert.secretName, key: '' })
      await verifyFederationSecret(secret, expected, { clock: this.#tasks.dependencies.clock, signal }, isCaLocal)
    })
    this.#tasks.secrets.onChange(() => task.trigger())
  }

  #startAclTasks(): void {
    const { settings } = this.#tasks
    const isSetUp = new Latch(this.#tasks.dependencies.signal)
    const onAccess = () => {
      this.#hasAccess = true
      this.#tasks.localAclReady.resolve()
      if (!isInstalledAsSecondary(settings) || joinsByInvitation(settings)) this.#tasks.globalAclReady.resolve()
    }
    const here = this.#tasks.start('ACLs', 5 * MINUTE_MS, async () => {
      await this.#reconcileAclObjects()
      isSetUp.resolve()
      onAccess()
    })
    void this.#awaitEarlierSetup(onAccess)
    this.#tasks.secrets.onChange(() => here.trigger())
    this.#tasks.onAccessLost(() => here.trigger())
    if (settings.gateways.some(({ kind }) => kind === 'terminating-gateway')) {
      this.#tasks.start('ACL policies of terminating gateways', 5 * SECOND_MS, async () => {
        await this.#tasks.localAclReady.promise
        const linked = await fetchLinkedServices(this.#tasks.management(), settings)
        if (!isDeepStrictEqual(linked, this.#linked)) here.trigger()
      })
    }
    if (settings.accessRoles) this.#startAccessRoleTask()
    if (hasExternalServers(settings)) return
    this.#startManagementTokenTask()
    this.#tasks.start('the ACL token for metrics', MINUTE_MS, async () => {
      const { localAclReady, dependencies, secrets } = this.#tasks
      await localAclReady.promise
      await reconcileMetricsToken(settings, this.#tasks.management(), { ...dependencies, secrets })
    })
    const { datacenter } = settings
    // Run this task even without `createFederationSecret`: any datacenter can be promoted to primary, and secondaries
    // that have switched to an invitation leave auth methods to clean up.
    if (meetsFederationPrerequisites(settings)) {
      this.#tasks.start('logins from other datacenters', 30 * SECOND_MS, async () => {
        await this.#tasks.localAclReady.promise
        if (!this.#tasks.primary.isHere) return
        await deleteObsoleteAuthMethods(this.#tasks.management())
        if (settings.federation.createSecret) await probeAllSecondaryLogins(this.#tasks.management(), datacenter)
      })
    }
    if (joinsByInvitation(settings) || !isInstalledAsSecondary(settings)) return
    const logins = this.#tasks.start(`logins in datacenter "${settings.primaryDatacenter}"`, MINUTE_MS, async () => {
      const { inPrimary } = buildDesiredAclObjects(settings)
      await isSetUp.promise
      const primaryDatacenter = await this.#tasks.primary.name()
      if (primaryDatacenter === datacenter) return this.#tasks.globalAclReady.resolve()
      const client = this.#tasks.management()
      const reviewer = this.#reviewer()
      await reconcileAuthMethods(client, withActualRoleNames(this.#roles, inPrimary), reviewer, primaryDatacenter)
      this.#tasks.globalAclReady.resolve()
      await probeSecondaryLogin(client, { primary: primaryDatacenter, secondary: datacenter, jwt: reviewer.jwt })
    })
    this.#tasks.primary.onChange(() => logins.trigger())
  }

  /** Reports a lost management token. The ACL task does so if no login stands in for the token. */
  #startManagementTokenTask(): void {
    const { settings, managementAccess, primary, secrets } = this.#tasks
    const run = async () => {
      await this.#tasks.localAclReady.promise
      // Other tasks report servers that do not answer, and notice their recovery sooner.
      await managementAccess.check().catch(() => undefined)
      // A former primary writes config entries to the new one, which needs a global token.
      if (managementAccess.usesLogin) throw managementAccess.lossError(primary.isHere || joinsByInvitation(settings))
    }
    const task = this.#tasks.start('the management token', MINUTE_MS, run, MINUTE_MS)
    secrets.onChange(() => task.trigger())
  }

  /** A task of its own, so that a name that a user has taken cannot keep the components from logging in. */
  #startAccessRoleTask(): void {
    const { settings, primary, secrets } = this.#tasks
    const task = this.#tasks.start('the roles for people', 5 * MINUTE_MS, async () => {
      await this.#tasks.localAclReady.promise
      const isPrimary = (await primary.name()) === settings.datacenter
      await reconcileAccessRoles(this.#tasks.management(), settings, { isPrimary, reviewer: this.#reviewer() })
    })
    primary.onChange(() => task.trigger())
    secrets.onChange(() => task.trigger())
    this.#tasks.onAccessLost(() => task.trigger())
  }

  /**
   * In a secondary, the ACL setup fails or hangs if it has something to write while the primary is down, or if an invitation
   * has expired. Anywhere, it can fail for a lost management token. As long as an earlier setup lets the controller log in,
   * the other tasks need not wait.
   */
  async #awaitEarlierSetup(onAccess: () => void): Promise<void> {
    const { clock, signal } = this.#tasks.dependencies
    const { settings, primary, managementAccess } = this.#tasks
    const isSecondary = joinsByInvitation(settings) || !primary.isHere
    while (!this.#hasAccess && !signal.aborted) {
      await sleep(clock, ACL_SETUP_PATIENCE_MS, signal).catch(() => undefined)
      if (!this.#hasAccess && (isSecondary || managementAccess.isLost) && (await this.#tasks.canLogIn())) onAccess()
    }
  }

  async #reconcileAclObjects(): Promise<void> {
    const { settings } = this.#options
    await this.#tasks.secrets.ready
    const { managementAccess } = this.#tasks
    const reviewer = this.#reviewer()
    await managementAccess.bootstrap()
    await managementAccess.check()
    if (managementAccess.isLost && (!managementAccess.usesLogin || hasExternalServers(settings)))
      throw managementAccess.lossError(false)
    const client = this.#tasks.management()
    if (isInstalledAsSecondary(settings) && !joinsByInvitation(settings)) await this.#checkReplicationToken(client)
    const linked = await fetchLinkedServices(client, settings)
    const { here, anonymous, ...objects } = buildDesiredAclObjects(settings, linked)
    this.#roles = await reconcileRoles(client, objects)
    this.#linked = linked
    await reconcileAuthMethods(client, withActualRoleNames(this.#roles, here), reviewer)
    if (hasExternalServers(settings)) {
      // Only until it succeeds, because the servers log each probe as a denied request.
      if (!this.#hasProbedLogin) await probeExternalLogin(client, settings, reviewer.jwt)
      this.#hasProbedLogin = true
      return
    }
    if (anonymous !== undefined) await reconcileAnonymousPolicy(client, anonymous)
    if (isInstalledAsSecondary(settings) || !settings.acls.createReplicationToken) return
    await reconcileReplicationToken(settings, client, { ...this.#tasks.dependencies, secrets: this.#tasks.secrets })
  }

  async #checkReplicationToken(client: HttpClient): Promise<void> {
    const { status, body } = await client.request('GET', ACL_TOKEN_SELF_RESOURCE.path)
    if (status !== 403 || !isAclNotFound(body.toString('utf8'))) return
    const { secretName: secret, secretKey: key } = this.#tasks.names.replicationToken
    throw kubernetesError('REPLICATION_TOKEN_UNKNOWN', { secret, key })
  }

  #reviewer(): TokenReviewCredentials {
    const jwt = this.#tasks.secrets.required({ secretName: this.#tasks.names.authMethod, secretKey: 'token' })
    return { caPem: this.#options.clusterCaPem, jwt }
  }

  /** Deletes server pods that block a rolling upgrade (stuck-rollout.ts). */
  #replaceServers(): void {
    const { namespace, release } = this.#options.settings
    const { api, clock, log } = this.#tasks.dependencies
    const onChange = () => task.trigger()
    const labelSelector = `component=server,release=${release}`
    const pods = new Informer<Pod>({ resource: PODS, namespace, labelSelector, onChange }, this.#tasks.dependencies)
    const task = this.#tasks.start('the server rollout', 5 * SECOND_MS, async () => {
      await pods.ready
      for (const { metadata } of podsBlockingRollout(pods.all, clock.wallMs())) {
        log.info('deleting a server pod that blocks the rollout', { pod: metadata.name })
        await api.remove(PODS, metadata.name, namespace)
      }
    })
  }

  #startBackupTask(): void {
    const { settings, secrets, dependencies, managementAccess, primary } = this.#tasks
    const sealer = new ReleaseSealer(settings, secrets, dependencies, () => task.trigger())
    const task = this.#tasks.start('the values and Secrets for backups', MINUTE_MS, async () =>
      sealer.reconcile(primary.isHere ? await managementAccess.tokenForBackups() : undefined),
    )
  }

  #startNamespacePolicyTask(): void {
    const policies = new NamespacePolicyController(this.#options.settings, this.#tasks.dependencies, () =>
      task.trigger(),
    )
    const run = async () => {
      await this.#tasks.localAclReady.promise
      await policies.reconcile(this.#tasks.servers.as('local'))
    }
    // A refused policy leaves the former one open, and a removed label has no object to report that.
    const task = this.#tasks.startPublisher(
      'audit mode, egress labels and port exceptions',
      CATALOG_RESYNC_MS,
      run,
      () => false,
    )
  }

  #startPodTasks(informers: RegistrationInformers): void {
    const onChange = () => task.trigger()
    const { settings } = this.#options
    const release = buildPodRegistrationSettings(settings, () => this.#tasks.management())
    const pods = new PodRegistrationReconciler(
      settings.injection,
      this.#tasks.dependencies,
      onChange,
      release,
      this.#tasks.nodes,
      informers,
    )
    const run = async () => {
      await this.#tasks.localAclReady.promise
      try {
        await pods.reconcile(this.#tasks.servers.as('local'))
      } finally {
        this.#gateways.setServiceRecords(pods.recordsOf, pods.endpointsOf, pods.isPublished)
        if (pods.namespaces !== undefined) this.#gateways.setPodNamespaces(pods.namespaces)
      }
    }
    const task = this.#tasks.startPublisher(
      'injected pods in the catalog',
      CATALOG_RESYNC_MS,
      run,
      () => pods.hasWrittenAll,
      (error) => pods.hasWrittenAll && !isOutageOrDenial(error),
    )
    this.#tasks.startTokenCleanup('injected pods', APPLICATION_AUTH_METHOD, () => pods.pods())
  }

  /** Polls, because a peering's state depends on the time, and a token's Secret can have any name. */
  #startPeeringTask(): void {
    const { settings, dependencies, servers, localAclReady } = this.#tasks
    const run = async () => {
      await localAclReady.promise
      await reconcilePeerings(settings, { ...dependencies, client: servers.as('local') })
    }
    this.#tasks.start('peerings', 3 * SECOND_MS, run, 3 * SECOND_MS)
  }

  #startCustomResourceTasks(informers: RegistrationInformers | undefined): void {
    const naming = serviceNamingFromSettings(this.#options.settings)
    for (const kind of CUSTOM_RESOURCE_KINDS) startConfigEntryTasks(this.#tasks, kind, naming, informers)
  }
}
