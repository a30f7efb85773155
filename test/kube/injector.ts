/**
 * A real API server that calls the real injection webhook, with the chart's configuration and permissions.
 */
import { after } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { ClusterTools } from '#k8s-commands'
import { readReleaseSettings } from '../../src/k8s-commands/testing/commands-fixture.ts'
import {
  AdmissionWebhook,
  CONNECT_INJECT_KEY,
  KubeApi,
  NO_SERVERS,
  PodAdmissionController,
} from '../../src/kubernetes/testing/admission-fixture.ts'
import { freePort } from '../e2e-agent/server-process.ts'
import { BareApiServers } from './bare-api-servers.ts'
import { render } from './rendering.ts'

export const LABELED = { [CONNECT_INJECT_KEY]: 'true' }
export const toolsIn = (namespace: string, context = 'dc1') =>
  new ClusterTools({ context, namespace, signal: new AbortController().signal })
export const tools = toolsIn('mesh')

export const create = (namespace: string, ...items: readonly object[]) =>
  toolsIn(namespace).kubectl(['create', '--validate=false', '--filename=-'], {
    input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
  })
export const object = (kind: string, spec: object, name = 'team', apiVersion = 'v1') => ({
  apiVersion,
  kind,
  metadata: { name },
  spec,
})
export const range = (limit: object, type = 'Container') => object('LimitRange', { limits: [{ type, ...limit }] })
export const quota = (fields = {}) =>
  object('ResourceQuota', { hard: { 'limits.cpu': '100', 'limits.memory': '100Gi' }, ...fields })

export async function createNamespace(name: string, labels = {}, ...policies: readonly { readonly kind: string }[]) {
  await create(name, { apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels } }, ...policies)
  // The API server enforces a quota once the quota has a status.
  if (policies.some(({ kind }) => kind === 'ResourceQuota'))
    await toolsIn(name).kubectl(['wait', 'quota/team', '--for=jsonpath={.status.used}'])
}

/** Starts the API server `dc1`, and installs what the injector needs of the chart. */
export async function startInjector(version: string, program = 'kube-apiserver') {
  const servers = new BareApiServers()
  after(() => servers.stop())
  const { server, caPem, certificate } = await servers.start('dc1', 'privileged', { createsPods: true, program })
  const port = await freePort()
  const objects = await render({ global: { name: 'consul', defaults: '0.6' } }, [`--kube-version=${version}`])
  const needed = objects.filter(({ kind }) => /^(?:ConfigMap|ServiceAccount|ClusterRole|Mutating)/.test(kind))
  const clientConfig = { url: `https://127.0.0.1:${port}/mutate`, caBundle: btoa(caPem) }
  await createNamespace('mesh')
  await create(
    'mesh',
    ...JSON.parse(JSON.stringify(needed), (key, value) => (key === 'clientConfig' ? clientConfig : value)),
  )
  const settings = await readReleaseSettings(undefined, tools)
  const token = (await tools.kubectl(['create', 'token', 'consul-controller'])).trim()
  const api = new KubeApi({ server, caPem, token: () => token })
  const ending = new AbortController()
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal }
  const injector = new PodAdmissionController({ settings: settings.injection, servers: () => NO_SERVERS }, dependencies)
  const webhook = new AdmissionWebhook({
    port,
    datacenter: 'dc1',
    log: silentLogger,
    probes: { isReady: () => true, stuck: () => [] },
    admitPod: (pod, namespace) => injector.admit(pod, namespace),
  })
  await webhook.useCertificate(certificate)
  after(() => {
    ending.abort(new Error('the tests have ended'))
    api.close()
    return webhook.close()
  })
  return { settings, server, caPem }
}
