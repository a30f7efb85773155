/**
 * Checks application and gateway pods: each Envoy must be connected to a Hanse server, accept its xDS configuration and
 * run the same image as new pods.
 *
 * A disconnected Envoy continues with its last configuration, so it does not enforce deny intentions written after it
 * was disconnected.
 */
import { ProxiesReply, type ProxyStatus } from '#codec'
import type { KubeObject } from '../api/kube-api.ts'
import type { Pod } from '../api/resources.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { annotationWarnings } from '../injection/annotation-warnings.ts'
import { INJECTED_PODS_SELECTOR, INJECTION_KEYS } from '../injection/annotations.ts'
import { isNamespaceAllowed } from '../injection/pod-options.ts'
import type { Container } from '../injection/pods.ts'
import type { ClusterTools } from './cluster-tools.ts'
import type { Finding } from './finding.ts'
import { execInServer, type ServerExecTarget } from './server-exec.ts'

/** Grace period for a new pod's Envoy to receive its first configuration. */
const STARTUP_GRACE_MS = 60_000
const RESTART_HINT = 'recreate the pod: run kubectl rollout restart on its Deployment'

interface MeshPod extends Pod {
  readonly spec?: NonNullable<Pod['spec']> & {
    readonly initContainers?: readonly Container[]
    readonly containers?: readonly Container[]
  }
}

const GATEWAY_SELECTOR = 'component in (mesh-gateway,ingress-gateway,terminating-gateway,api-gateway)'

/**
 * Checks three groups of pods: all injected pods in the cluster, pods that should have been injected but were not, and
 * the Helm release's gateway pods.
 */
export async function podChecks(
  target: ServerExecTarget,
  tools: ClusterTools,
  nowMs: number,
): Promise<readonly Finding[]> {
  const result = await execInServer('hanse connect status -format json', target, tools)
  if (typeof result !== 'string') return [result]
  const { Proxies, Silent } = ProxiesReply.fromJson(JSON.parse(result), '', { unknownKeys: 'skip' })
  const podsOf = async (...args: readonly string[]) =>
    (await tools.get<{ readonly items: readonly MeshPod[] }>(['pods', ...args]))?.items ?? []
  const isInjecting = target.settings.injection.enabled
  const injected = isInjecting ? await podsOf('--all-namespaces', '--selector', INJECTED_PODS_SELECTOR) : []
  const gateways = await podsOf('--selector', `${GATEWAY_SELECTOR},release=${target.settings.release}`)
  // Skip gateway pods that run Hanse's built-in gateway instead of Envoy, because they do not use xDS. Only Envoy
  // gateways have an init container.
  const pods = [...injected, ...gateways.filter(({ spec }) => spec?.initContainers !== undefined)]
  const running = pods.filter(({ status, metadata }) => status?.phase === 'Running' && !metadata.deletionTimestamp)
  const wrong = [
    ...(isInjecting ? await uninjectedPods(target.settings, tools) : []),
    // If a server did not respond, a pod with no known connection may be connected to that server.
    ...running.flatMap((pod) =>
      findingsOf(pod, proxiesOf(pod, running, Proxies ?? []), (Silent ?? []).length > 0, target, nowMs),
    ),
  ]
  const silent = (Silent ?? []).map(
    ({ Node, Reason }): Finding => ({ level: 'problem', what: `server ${Node}`, text: Reason }),
  )
  const all: Finding = {
    level: 'ok',
    what: 'pods in the mesh',
    text: `all ${running.length} are connected to a server`,
  }
  return wrong.length + silent.length > 0 ? [...silent, ...wrong] : [all]
}

/**
 * Returns a pod's proxies, which are the proxies whose IDs start with the pod's name. One pod's name can be a prefix of
 * another's (`web` and `web-2`), so proxies that belong to a pod with such a longer name are excluded.
 */
function proxiesOf(
  { metadata: { name, namespace }, spec }: MeshPod,
  pods: readonly MeshPod[],
  proxies: readonly ProxyStatus[],
): readonly ProxyStatus[] {
  const longer = pods.flatMap(({ metadata }) => (metadata.name.startsWith(`${name}-`) ? [metadata.name] : []))
  const isOf = (id: string, pod: string) => id === pod || id.startsWith(`${pod}-`) || id.startsWith(`${pod}.`)
  return proxies.filter(
    ({ ID, Node }) =>
      Node === `${spec?.nodeName}-virtual` &&
      (ID === name || ID.startsWith(`${name}-`) || ID.startsWith(`${name}.${namespace}.`)) &&
      !longer.some((other) => isOf(ID, other)),
  )
}

function findingsOf(
  pod: MeshPod,
  own: readonly ProxyStatus[],
  mayBeElsewhere: boolean,
  { settings }: ServerExecTarget,
  nowMs: number,
): readonly Finding[] {
  const what = nameOf(pod)
  const refused = own
    .flatMap(({ Refusals }) => Refusals ?? [])
    .map(
      ({ Kind, Reason }): Finding => ({ level: 'problem', what, text: `Envoy rejected its ${Kind} (NACK): ${Reason}` }),
    )
  if (refused.length > 0) return refused
  const isYoung = nowMs - Date.parse(pod.metadata.creationTimestamp ?? '') < STARTUP_GRACE_MS
  if (own.length === 0 && !mayBeElsewhere && !isYoung) {
    const text =
      'Envoy is not connected to any server: it runs with stale configuration and does not enforce new intentions'
    return [{ level: 'problem', what, text, hint: RESTART_HINT }]
  }
  const warnings = annotationWarnings(pod.metadata.annotations).map(
    (text): Finding => ({ level: 'warning', what, text }),
  )
  const containers = [...(pod.spec?.initContainers ?? []), ...(pod.spec?.containers ?? [])]
  const image = containers.find(({ name }) => name.startsWith('envoy-sidecar'))?.image
  if (image === undefined || image === settings.injection.envoyImage) return warnings
  const text = `Envoy runs image ${image}, but new pods get ${settings.injection.envoyImage}`
  return [...warnings, { level: 'warning', what, text, hint: RESTART_HINT }]
}

const nameOf = ({ metadata }: KubeObject): string => `pod ${metadata.namespace}/${metadata.name}`

/**
 * Finds pods that request a sidecar but have none, and reports why. A restart only helps if the webhook would inject
 * the pod now.
 */
async function uninjectedPods(settings: ControllerSettings, tools: ClusterTools): Promise<readonly Finding[]> {
  const annotation = 'consul\\.hashicorp\\.com/connect-inject'
  const fields = '{.metadata.namespace} {.metadata.name} {.spec.hostNetwork} {.metadata.labels.app}'
  const template = `{range .items[?(@.metadata.annotations.${annotation}=="true")]}${fields}{"\\n"}{end}`
  const selector = `!${INJECTION_KEYS.status}`
  const args = ['get', 'pods', '--all-namespaces', '--selector', selector, '--output', `jsonpath=${template}`]
  const lines = (await tools.kubectl(args)).split('\n').filter((line) => line !== '')
  return lines.map((line) => {
    const [namespace = '', name = '', hostNetwork, app] = line.split(' ')
    const finding = (reason: string, hint: string): Finding => ({
      level: 'problem',
      what: `pod ${namespace}/${name}`,
      text: `requests sidecar injection ${reason}: intentions do not apply to its inbound or outbound traffic`,
      hint,
    })
    if (hostNetwork === 'true') return finding('but uses hostNetwork', 'turn hostNetwork off, or remove the annotation')
    if (!isNamespaceAllowed(namespace, settings.injection)) {
      return finding('but its namespace is excluded', 'see connectInject.k8sAllowNamespaces and k8sDenyNamespaces')
    }
    if (namespace === settings.namespace && app === 'consul') {
      return finding(
        'but has the "app" label that excludes the pods of the Helm release from injection',
        'change the "app" label of the pod, or run the pod in another namespace',
      )
    }
    return finding('but was created while the injector was unavailable', RESTART_HINT)
  })
}
