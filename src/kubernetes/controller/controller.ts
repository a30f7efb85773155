/**
 * The Kubernetes controller of a release: reconciles everything that the servers, gateways and other datacenters need.
 *
 * With several replicas, only the leader reconciles, but all serve the admission webhook. Reconcile tasks are
 * independent: an unreachable primary blocks config entry writes, but not gateway registration.
 */
import { setMaxListeners } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import { type Clock, type Logger, type Random, uuid } from '#base'
import { type HttpClient, OWN_TOKEN } from '#client'
import type { KubeApi } from '../api/kube-api.ts'
import { ObjectCache, type ObjectCacheDependencies } from '../api/object-cache.ts'
import { namesOfSecrets } from '../api/object-names.ts'
import { hasStartedWith, PODS, type Pod } from '../api/resources.ts'
import { CUSTOM_RESOURCES, type CustomObject } from '../definitions/custom-resources.ts'
import { kubernetesError } from '../errors.ts'
import { INJECTED_PODS } from '../injection/annotations.ts'
import { CATALOG_READ_MS, PodsInCatalog } from '../injection/injector.ts'
import { APPLICATION_METHOD, desiredAcl, REPLICATION_POLICY } from './acl-objects.ts'
import {
  bootstrap,
  boundTo,
  keepAnonymous,
  keepLogins,
  keepRoles,
  keepToken,
  type Reviewer,
  type RoleNames,
} from './acl-setup.ts'
import { AdmissionServer } from './admission-server.ts'
import { keepServerCertificates } from './certificates.ts'
import { keepEntries } from './config-entries.ts'
import { Duties } from './duties.ts'
import { GatewayDuties } from './gateway-duties.ts'
import { keepGossipKey } from './gossip-key.ts'
import { heldUpServers } from './held-up-servers.ts'
import { whileLeading } from './leader.ts'
import { type LinkedServices, linkedServices } from './linked-services.ts'
import { probeLogin, probeSecondaries } from './login-probe.ts'
import { podReleaseOf } from './pod-release.ts'
import { checkReceivedSecret, expectedOf } from './received-secret.ts'
import type { Reconciler } from './reconciler.ts'
import { RepeatFilter } from './repeat-filter.ts'
import { Secrets } from './secrets.ts'
import { type ControllerSettings, isSecondary, type SecretKey } from './settings.ts'

const SECOND_MS = 1_000
const MINUTE_MS = 60 * SECOND_MS
const HOUR_MS = 60 * MINUTE_MS
/** The key of the CA certificate in a federation secret. */
const FEDERATION_CA_KEY = 'caCert'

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
  /** CA of this cluster's API server, which the Hanse servers call to verify logins. */
  readonly clusterCaPem: string
}

/** Runs until the signal is aborted. */
export async function runController(
  options: ControllerOptions,
  dependencies: ControllerDependencies,
  signal: AbortSignal,
): Promise<void> {
  const { settings, identity } = options
  const { namespace, name } = settings
  // Every request and reconciler adds a listener to the signal, so remove the listener limit.
  const scoped = (until: AbortSignal) => {
    setMaxListeners(0, until)
    return { ...dependencies, api: dependencies.api.until(until), signal: until }
  }
  const secrets = new Secrets(settings, namesOfSecrets(settings), scoped(signal))
  let leader: Leader | undefined
  const leaderReconcilers = () => leader?.reconcilers ?? []
  const admission = new AdmissionServer(
    { settings, port: options.webhookPort, secrets, leaderReconcilers },
    scoped(signal),
  )
  const lease = { namespace, name: `${name}-controller`, identity, onFollowing: () => admission.onFollowing() }
  const work = (leading: AbortSignal) => {
    // A controller that has lost the Lease must write nothing.
    const term = scoped(leading)
    leader = new Leader(options, term, new Secrets(settings, secrets, term), () => admission.onAccess())
    return leader.work()
  }
  await whileLeading(lease, dependencies, work, signal)
  await admission.close()
}

/** The reconcile tasks of one leadership term. */
class Leader {
  readonly #options: ControllerOptions
  readonly #duties: Duties
  readonly #gateways: GatewayDuties
  /** The linked services that the terminating gateways' policies currently cover. */
  #linked: LinkedServices = {}
  #roles: RoleNames = new Map()

  /** @param onAccess - called when components can log in */
  constructor(
    options: ControllerOptions,
    dependencies: ObjectCacheDependencies,
    secrets: Secrets,
    onAccess: () => void,
  ) {
    this.#options = options
    this.#duties = new Duties(options.settings, dependencies, secrets)
    this.#gateways = new GatewayDuties(this.#duties)
    this.#duties.accessHere.promise.then(onAccess, () => undefined)
  }

  get reconcilers(): readonly Reconciler[] {
    return this.#duties.reconcilers
  }

  async work(): Promise<void> {
    const { settings } = this.#options
    const material = this.#duties.start('keys and certificates', HOUR_MS, () => this.#material())
    this.#duties.secrets.onChange(() => material.trigger())
    if (this.#duties.names.gossipKey.secretName !== '') this.#keepGossipKey()
    if (isSecondary(settings)) this.#watchReceivedSecret()
    if (settings.acls.manage) this.#manageAccess()
    else {
      this.#duties.accessHere.resolve()
      this.#duties.accessEverywhere.resolve()
    }
    if (settings.servers.updatePartition === 0) this.#replaceServers()
    this.#gateways.start()
    if (settings.injection.enabled) this.#followPods()
    if (settings.customResources) this.#followCustomResources()
    await this.#duties.ended()
  }

  /** Generates the Secrets that servers mount and the secret IDs of ACL tokens. This needs no running server. */
  async #material(): Promise<void> {
    const { settings } = this.#options
    const secrets = this.#duties.secrets
    const names = this.#duties.names
    await secrets.ready
    const own = (key: SecretKey, make: () => string) =>
      secrets.ensure(key.secretName, () => ({ [key.secretKey]: make() }))
    await keepServerCertificates(settings, names, { secrets, clock: this.#duties.dependencies.clock })
    if (!settings.acls.manage || isSecondary(settings)) return
    const newToken = () => uuid(this.#duties.dependencies.random)
    if (settings.acls.bootstrapToken.secretName === '') await own(names.bootstrapToken, newToken)
    if (settings.acls.createReplicationToken) await own(names.replicationToken, newToken)
  }

  #keepGossipKey(): void {
    const { settings } = this.#options
    const { namespace, release } = settings
    const { api, log } = this.#duties.dependencies
    let mayAsk = false
    const isTaken = async () => {
      const labelSelector = `component=server,release=${release}`
      const { items } = await api.list<Pod>(PODS, namespace, { labelSelector })
      return items.some((pod) => hasStartedWith(this.#duties.names.gossipKey.secretName, pod))
    }
    const servers = () => (mayAsk ? this.#duties.management() : undefined)
    const duty = this.#duties.start('the gossip key', 30 * SECOND_MS, () =>
      keepGossipKey(settings, this.#duties.names, { secrets: this.#duties.secrets, servers, isTaken, log }),
    )
    this.#duties.secrets.onChange(() => duty.trigger())
    const begin = () => {
      mayAsk = true
      duty.trigger()
    }
    // The servers need the key before anybody can log in.
    this.#duties.accessHere.promise.then(begin, () => undefined)
  }

  /**
   * Validates the federation secret that a secondary received, before its servers fail on it. The controller never
   * modifies that Secret.
   */
  #watchReceivedSecret(): void {
    const { tls } = this.#options.settings
    // If each value is in a separate Secret, there is no federation secret to check.
    if (tls.caCert.secretKey !== FEDERATION_CA_KEY) return
    const expected = expectedOf(this.#options.settings)
    const duty = this.#duties.start('the federation secret', MINUTE_MS, async (signal) => {
      await this.#duties.secrets.ready
      const secret = this.#duties.secrets.get(tls.caCert.secretName)
      if (secret === undefined) throw kubernetesError('SECRET_MISSING', { secret: tls.caCert.secretName, key: '' })
      await checkReceivedSecret(secret, expected, { clock: this.#duties.dependencies.clock, signal })
    })
    this.#duties.secrets.onChange(() => duty.trigger())
  }

  #manageAccess(): void {
    const { settings } = this.#options
    const here = this.#duties.start('ACLs', 5 * MINUTE_MS, async () => {
      await this.#accessObjects()
      this.#duties.accessHere.resolve()
      if (!isSecondary(settings)) this.#duties.accessEverywhere.resolve()
    })
    this.#duties.secrets.onChange(() => here.trigger())
    this.#duties.onAccessLost(() => here.trigger())
    if (settings.gateways.some(({ kind }) => kind === 'terminating-gateway')) {
      this.#duties.start('ACL policies of terminating gateways', 5 * SECOND_MS, async () => {
        await this.#duties.accessHere.promise
        const linked = await linkedServices(this.#duties.management(), settings)
        if (!isDeepStrictEqual(linked, this.#linked)) here.trigger()
      })
    }
    const { datacenter, primaryDatacenter } = settings
    if (!isSecondary(settings)) {
      if (!settings.federation.createSecret) return
      this.#duties.start('logins from other datacenters', 30 * SECOND_MS, async () => {
        await this.#duties.accessHere.promise
        await probeSecondaries(this.#duties.management(), datacenter)
      })
      return
    }
    this.#duties.start(`logins in datacenter "${primaryDatacenter}"`, MINUTE_MS, async () => {
      const { inPrimary } = desiredAcl(settings)
      await this.#duties.accessHere.promise
      const client = this.#duties.management()
      const reviewer = this.#reviewer()
      await keepLogins(client, boundTo(this.#roles, inPrimary), reviewer, primaryDatacenter)
      this.#duties.accessEverywhere.resolve()
      await probeLogin(client, { primary: primaryDatacenter, secondary: datacenter, jwt: reviewer.jwt })
    })
  }

  async #accessObjects(): Promise<void> {
    const { settings } = this.#options
    const names = this.#duties.names
    await this.#duties.secrets.ready
    if (!isSecondary(settings)) {
      await bootstrap(
        this.#duties.servers.as('nobody'),
        this.#duties.secrets.needed(names.bootstrapToken),
        names.bootstrapToken.secretName,
      )
    }
    const client = this.#duties.management()
    if (isSecondary(settings)) await this.#checkReplicationToken(client)
    const linked = await linkedServices(client, settings)
    const { here, anonymous, ...objects } = desiredAcl(settings, linked)
    this.#roles = await keepRoles(client, objects)
    this.#linked = linked
    await keepLogins(client, boundTo(this.#roles, here), this.#reviewer())
    if (anonymous !== undefined) await keepAnonymous(client, anonymous)
    if (isSecondary(settings) || !settings.acls.createReplicationToken) return
    await keepToken(client, this.#duties.secrets.needed(names.replicationToken), REPLICATION_POLICY)
  }

  async #checkReplicationToken(client: HttpClient): Promise<void> {
    const { status, body } = await client.request('GET', OWN_TOKEN.path)
    if (status !== 403 || !/ACL not found/.test(body.toString('utf8'))) return
    const { secretName: secret, secretKey: key } = this.#duties.names.replicationToken
    throw kubernetesError('REPLICATION_TOKEN_UNKNOWN', { secret, key })
  }

  #reviewer(): Reviewer {
    const jwt = this.#duties.secrets.needed({ secretName: this.#duties.names.authMethod, secretKey: 'token' })
    return { caPem: this.#options.clusterCaPem, jwt }
  }

  /** Deletes server pods that block a rolling upgrade (held-up-servers.ts). */
  #replaceServers(): void {
    const { namespace, release } = this.#options.settings
    const { api, clock, log } = this.#duties.dependencies
    const onChange = () => duty.trigger()
    const labelSelector = `component=server,release=${release}`
    const pods = new ObjectCache<Pod>({ resource: PODS, namespace, labelSelector, onChange }, this.#duties.dependencies)
    const duty = this.#duties.start('the server rollout', 5 * SECOND_MS, async () => {
      await pods.ready
      for (const { metadata } of heldUpServers(pods.all, clock.wallMs())) {
        log.info('deleting a server pod that blocks the rollout', { pod: metadata.name })
        await api.remove(PODS, metadata.name, namespace)
      }
    })
  }

  #followPods(): void {
    const onChange = () => duty.trigger()
    const { settings } = this.#options
    const release = podReleaseOf(settings, () => this.#duties.management())
    const pods = new PodsInCatalog(settings.injection, this.#duties.dependencies, onChange, release)
    const duty = this.#duties.start('injected pods in the catalog', CATALOG_READ_MS, async () => {
      await this.#duties.accessHere.promise
      try {
        await pods.keep(this.#duties.servers.as('local'))
      } finally {
        if (pods.namespaces !== undefined) this.#gateways.setPodNamespaces(pods.namespaces)
      }
    })
    this.#duties.forgetTokens('injected pods', APPLICATION_METHOD, { labelSelector: INJECTED_PODS })
  }

  #followCustomResources(): void {
    const { datacenter, primaryDatacenter } = this.#options.settings
    const place = { datacenter, primaryDatacenter: primaryDatacenter || datacenter }
    for (const kind of CUSTOM_RESOURCES) {
      const repeatFilter = new RepeatFilter(this.#duties.dependencies.clock)
      const onChange = () => duty.trigger()
      const objects = new ObjectCache<CustomObject>({ resource: kind, onChange }, this.#duties.dependencies)
      const duty = this.#duties.start(`config entries of kind ${kind.entryKind}`, 30 * SECOND_MS, async () => {
        await objects.ready
        if (objects.all.length === 0) return
        await this.#duties.accessEverywhere.promise
        await keepEntries(kind, objects.all, place, {
          ...this.#duties.dependencies,
          repeatFilter,
          client: this.#duties.servers.as('global'),
        })
      })
    }
  }
}
