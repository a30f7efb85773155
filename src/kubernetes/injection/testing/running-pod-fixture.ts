/**
 * Test fixture for running an injected pod without a cluster: provides its container commands and catalog
 * registrations.
 */

import { uuid } from '#base'
import { POD_LISTENERS_CONFIG_KEY } from '#mesh'
import { createPodRegistrationBuilder } from '../../registration/pod-instances.ts'
import { injectSidecar } from '../injected-pod.ts'
import { InjectionSettings } from '../injection-settings.ts'
import { resolvePodMeshOptions } from '../pod-options.ts'
import type { InjectablePod } from '../pods.ts'

const SETTINGS = InjectionSettings.of({
  ...{ enabled: true, allowNamespaces: ['*'], transparentProxy: true, redirectIPv6: true, nativeSidecars: true },
  ...{
    concurrency: 1,
    metrics: { enabled: true, scrapePort: 20_200, scrapePath: '/metrics', merged: false, isImplied: false },
  },
})

/** A ready pod with port 8080 on node `n1`, and a Service of the same name. */
export interface RunningPod {
  readonly name: string
  readonly podIPs: readonly string[]
  readonly clusterIPs: readonly string[]
  readonly hostIP: string
  readonly servers: { readonly httpAddress: string; readonly grpcAddress: string }
}

export function runningPod({ name, podIPs, clusterIPs, hostIP, servers }: RunningPod) {
  const metadata = { name, namespace: 'default', uid: name, labels: { app: name } }
  const containers = [{ name, ports: [{ containerPort: 8080 }] }]
  const written: InjectablePod = { metadata, spec: { containers, serviceAccountName: name, nodeName: 'n1' } }
  const options = resolvePodMeshOptions(written, {}, SETTINGS)
  const pod = injectSidecar(written, options, SETTINGS, { ...servers, caPem: '', authMethod: '' })
  const conditions = [{ type: 'Ready', status: 'True' }]
  const status = { podIP: podIPs[0], podIPs: podIPs.map((ip) => ({ ip })), hostIP, conditions }
  const service = { metadata, spec: { selector: metadata.labels, clusterIP: clusterIPs[0], clusterIPs } }
  const [init = '', envoy = ''] = (pod.spec.initContainers ?? []).map(({ command }) =>
    (command as readonly string[]).join(' '),
  )
  return { init, envoy, registrations: createPodRegistrationBuilder([service], SETTINGS)({ ...pod, status }) }
}

/**
 * Injects a pod, and returns the parts of its sidecar that serve the kubelet and Prometheus.
 *
 * @param freePort - replaces each listener's port
 */
export function injectedSidecar(written: InjectablePod, freePort: () => number | undefined) {
  const metrics = { ...SETTINGS.metrics, enabled: false }
  const settings = { ...SETTINGS, qualifiedNames: true, overwriteProbes: true, drainSeconds: 1, metrics }
  const servers = { httpAddress: '', grpcAddress: '', caPem: '', authMethod: '' }
  const pod = injectSidecar(written, resolvePodMeshOptions(written, {}, settings, uuid()), settings, servers)
  const options = resolvePodMeshOptions(pod, {}, settings)
  const ports = new Map(options.listeners.map(({ listenerPort }) => [listenerPort, freePort() ?? 0]))
  const listeners = options.listeners.map((each) => ({ ...each, listenerPort: ports.get(each.listenerPort) ?? 0 }))
  const Paths = options.exposedPaths.map(({ path: Path, port: LocalPathPort, listenerPort, protocol }) => ({
    Path,
    LocalPathPort,
    ListenerPort: ports.get(listenerPort) ?? freePort(),
    Protocol: protocol,
  }))
  const preStop = pod.spec.initContainers?.[1]?.lifecycle?.preStop?.httpGet?.path ?? ''
  return { pod, listeners, preStop, proxy: { Config: { [POD_LISTENERS_CONFIG_KEY]: listeners }, Expose: { Paths } } }
}
