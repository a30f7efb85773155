/**
 * The components that every controller replica runs, leader or not: the admission webhook with its certificate and
 * `caBundle`, and the liveness and readiness probes.
 */

import { HOUR_MS } from '#base'
import { Informer, type InformerDependencies } from '../../api/informer.ts'
import { secretNames } from '../../api/object-names.ts'
import { MUTATING_WEBHOOKS, PODS, type Pod, SERVICES, type Service, VALIDATING_WEBHOOKS } from '../../api/resources.ts'
import { serviceNamingFromSettings } from '../../definitions/naming.ts'
import { PodAdmissionController } from '../../injection/pod-admissions.ts'
import { createServiceReviewer } from '../../registration/identity-warnings.ts'
import { ACLS_BOOTSTRAPPED_ANNOTATION, isControllerReady } from '../readiness.ts'
import { Reconciler } from '../reconciler.ts'
import { readGuardRules } from '../release-record.ts'
import { reconcileWebhookCertificate } from '../secrets/certificates.ts'
import type { KubeSecretStore } from '../secrets/secrets.ts'
import { buildPodServerConnection, ServerApiClientPool } from '../servers.ts'
import { type ControllerSettings, hasExternalServers, isInstalledAsSecondary } from '../settings.ts'
import { readAppliedEntries } from './applied-entries.ts'
import { createReleaseReviewer, GUARDED_REQUESTS } from './release-review.ts'
import { AdmissionWebhook } from './webhook.ts'
import { reconcileWebhookConfiguration } from './webhook-configuration.ts'

export interface AdmissionServerOptions {
  readonly settings: ControllerSettings
  readonly port: number
  readonly secrets: KubeSecretStore
  /** The leader's reconcilers; empty while this replica is not the leader. */
  readonly leaderReconcilers: () => readonly Reconciler[]
}

const guardName = ({ name, namespace }: ControllerSettings): string => `${name}-guard-${namespace}`

export class AdmissionServer {
  readonly #options: AdmissionServerOptions
  readonly #webhook: AdmissionWebhook
  readonly #servers: ServerApiClientPool
  readonly #certificate: Reconciler
  readonly #configurations: Reconciler[] = []
  /** The names of the webhook configurations that have not been reconciled yet, and of an unlisted DNS Service. */
  readonly #pending = new Set<string>()
  #caPem: string | undefined
  #serverPods: readonly Pod[] | undefined
  #hasAccess = false
  #isBootstrapped: boolean

  constructor(options: AdmissionServerOptions, dependencies: InformerDependencies) {
    const { settings, secrets, port } = options
    const { datacenter, injection } = settings
    const names = secretNames(settings)
    this.#options = options
    // In a secondary, readiness does not wait for ACL setup, because the setup depends on the primary, which may be
    // down. External servers must accept the cluster, even without ACLs.
    const hasServers = !hasExternalServers(settings)
    this.#isBootstrapped = hasServers && (!settings.acls.manage || isInstalledAsSecondary(settings))
    const dns = injection.dnsRedirection.domains?.length ? this.#watchDnsService(dependencies) : undefined
    const servers = () => ({
      ...buildPodServerConnection(settings, names, secrets),
      dnsAddress: dns?.all[0]?.spec?.clusterIP,
    })
    const bindingRuleSelector = settings.acls.manage ? settings.acls.bindingRuleSelector : undefined
    const release = { settings: injection, servers, releaseNamespace: settings.namespace, bindingRuleSelector }
    const pods = injection.enabled ? new PodAdmissionController(release, dependencies) : undefined
    const admissions = { admitPod: pods?.admit, admitWorkload: pods?.admitWorkload }
    const probes = { isReady: () => this.#isReady(dependencies.clock.wallMs()), stuck: () => this.#stuck() }
    this.#servers = new ServerApiClientPool(settings, names, secrets, dependencies.signal, 'dns')
    this.#webhook = new AdmissionWebhook({
      port,
      datacenter,
      cluster: settings.cluster,
      isSecondary: isInstalledAsSecondary(settings),
      needsGrants: settings.acls.manage,
      readApplied: (...query) => readAppliedEntries(() => this.#servers.as('local'), ...query),
      naming: serviceNamingFromSettings(settings),
      gatewayClass: settings.apiGateways.className,
      log: dependencies.log,
      ...admissions,
      serviceWarnings: pods && createServiceReviewer(injection, settings.acls.manage, dependencies.api),
      reviewRelease: createReleaseReviewer(guardName(settings), () => readGuardRules(settings, dependencies.api)),
      probes,
    })
    const run = async () => {
      await secrets.ready
      const certificate = await reconcileWebhookCertificate(settings, names, { secrets, clock: dependencies.clock })
      if (certificate === undefined) return
      await this.#webhook.useCertificate(certificate)
      this.#caPem = certificate.caPem
      for (const configuration of this.#configurations) configuration.trigger()
    }
    this.#certificate = new Reconciler({ name: 'the admission webhook', everyMs: HOUR_MS, run }, dependencies)
    secrets.onChange(() => this.#certificate.trigger())
    this.#reconcileConfigurations(dependencies)
    if (hasServers && injection.enabled && !this.#isBootstrapped) this.#watchServerPods(dependencies)
  }

  /**
   * Called when another replica is the leader. This replica's readiness then stops waiting for the ACL bootstrap,
   * because `helm install --wait` also waits for the leader.
   */
  onFollowing(): void {
    this.#isBootstrapped = true
  }

  /** Called on the leader once ACL setup is complete, so that components can log in. */
  onAccess(): void {
    this.#isBootstrapped = true
    this.#hasAccess = true
    for (const configuration of this.#configurations) configuration.trigger()
  }

  /**
   * Waits for the reconcilers to stop, which they do once the abort signal fires, and then closes the webhook server.
   */
  async close(): Promise<void> {
    await Promise.all([this.#certificate, ...this.#configurations].map(({ done }) => done))
    await this.#webhook.close()
    await this.#servers.close()
  }

  #reconcileConfigurations(dependencies: InformerDependencies): void {
    const { name: prefix, customResources, injection } = this.#options.settings
    const validating = { resource: VALIDATING_WEBHOOKS, name: `${prefix}-controller` }
    const annotations = () => (this.#hasAccess ? { [ACLS_BOOTSTRAPPED_ANNOTATION]: 'true' } : {})
    const mutating = { resource: MUTATING_WEBHOOKS, name: `${prefix}-connect-injector`, annotations }
    for (const each of [...(customResources ? [validating] : []), ...(injection.enabled ? [mutating] : [])]) {
      this.#pending.add(each.name)
      const onReconciled = (present: Readonly<Record<string, string>>) => {
        this.#pending.delete(each.name)
        if (present[ACLS_BOOTSTRAPPED_ANNOTATION] === 'true') this.#isBootstrapped = true
      }
      const options = { ...each, caPem: () => this.#caPem, onReconciled }
      this.#configurations.push(reconcileWebhookConfiguration(options, dependencies))
    }
    if (customResources || injection.enabled) {
      // Readiness does not wait for the guard, which an operator may delete to override it.
      const guard = { resource: VALIDATING_WEBHOOKS, name: guardName(this.#options.settings), rules: GUARDED_REQUESTS }
      const options = { ...guard, caPem: () => this.#caPem, onReconciled: () => {} }
      this.#configurations.push(reconcileWebhookConfiguration(options, dependencies))
    }
    if (!injection.enabled) return
    // This webhook only warns, so readiness does not wait for it.
    const workloads = { resource: VALIDATING_WEBHOOKS, name: `${prefix}-workloads`, onReconciled: () => {} }
    this.#configurations.push(reconcileWebhookConfiguration({ ...workloads, caPem: () => this.#caPem }, dependencies))
  }

  /** The chart cannot know the Service's cluster IP. Readiness waits for it, because a pod keeps its rules for life. */
  #watchDnsService(dependencies: InformerDependencies): Informer<Service> {
    const { name: prefix, namespace } = this.#options.settings
    const name = `${prefix}-dns`
    this.#pending.add(name)
    const onChange = () => this.#pending.delete(name)
    return new Informer(
      { resource: SERVICES, namespace, fieldSelector: `metadata.name=${name}`, onChange },
      dependencies,
    )
  }

  #watchServerPods(dependencies: InformerDependencies): void {
    const { namespace, release } = this.#options.settings
    const labelSelector = `component=server,release=${release}`
    const onChange = () => {
      this.#serverPods = pods.all
    }
    const pods = new Informer<Pod>({ resource: PODS, namespace, labelSelector, onChange }, dependencies)
  }

  #isReady(wallMs: number): boolean {
    const isAdmitting = this.#pending.size === 0
    const facts = { isAdmitting, isBootstrapped: this.#isBootstrapped, serverPods: this.#serverPods }
    return isControllerReady(facts, wallMs)
  }

  #stuck(): readonly string[] {
    const all = [this.#certificate, ...this.#configurations, ...this.#options.leaderReconcilers()]
    return all.filter(({ isStuck }) => isStuck).map(({ name }) => name)
  }
}
