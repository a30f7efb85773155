/**
 * Benchmark fixture: runs the controller's pod admission and catalog registration without installing it in a cluster.
 */
import { silentLogger, systemClock, systemRandom } from '#base'
import { HttpClient } from '#client'
import { createCertificate, createCertificateAuthority } from '#codec'
import { KubeApi, type KubeApiOptions } from '../api/kube-api.ts'
import { AdmissionWebhook } from '../controller/admission/webhook.ts'
import { Reconciler } from '../controller/reconciler.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { PodAdmissionController } from '../injection/pod-admissions.ts'
import { CATALOG_RESYNC_MS, PodRegistrationReconciler } from '../registration/pod-registrations.ts'

export { CATALOG_RESYNC_MS }

export interface PodTasksOptions {
  readonly kube: Omit<KubeApiOptions, 'token'>
  /** The HTTP API of the servers. */
  readonly server: string
  readonly webhookPort: number
  readonly qualifiedNames: boolean
}

/** Runs until the process exits. */
export async function startPodTasks({ kube, server, webhookPort, qualifiedNames }: PodTasksOptions): Promise<void> {
  const api = new KubeApi({ ...kube, token: () => 'controller' })
  const client = new HttpClient({ address: server })
  const { signal } = new AbortController()
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal }
  const settings = InjectionSettings.of({
    ...{ enabled: true, allowNamespaces: ['*'], transparentProxy: true, overwriteProbes: true, nativeSidecars: true },
    ...{ image: 'hanse', envoyImage: 'envoy', concurrency: 2, qualifiedNames },
  })
  const pods = new PodRegistrationReconciler(settings, dependencies, () => task.trigger())
  const task = new Reconciler(
    { name: 'pods', everyMs: CATALOG_RESYNC_MS, run: () => pods.reconcile(client) },
    dependencies,
  )
  const servers = () => ({ httpAddress: server, grpcAddress: server, caPem: '', authMethod: '' })
  const { admit } = new PodAdmissionController({ settings, servers }, dependencies)
  const probes = { isReady: () => true, stuck: () => [] }
  const webhook = new AdmissionWebhook({
    port: webhookPort,
    datacenter: 'dc1',
    log: silentLogger,
    admitPod: admit,
    probes,
  })
  const ca = createCertificateAuthority({}, { clock: systemClock })
  await webhook.useCertificate(
    createCertificate({ ca, commonName: 'localhost', dnsNames: ['localhost'], days: 1 }, { clock: systemClock }),
  )
}
