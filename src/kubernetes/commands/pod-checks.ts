/**
 * Whether the pods of applications and gateways are in the mesh as they should be: their Envoys follow a server, take what it tells them,
 * and are those that new pods get.
 *
 * An Envoy that is cut off goes on with what it knew: an intention that denies since then is not enforced there.
 */
import { ProxiesReply, type ProxyStatus } from '#codec'
import type { KubeObject } from '../api/kube-api.ts'
import type { Pod } from '../api/resources.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { INJECTED_PODS, MARKS, warningsAbout } from '../injection/annotations.ts'
import { mayJoin } from '../injection/pod-options.ts'
import type { Container } from '../injection/pods.ts'
import type { ClusterTools } from './cluster-tools.ts'
import type { Finding } from './finding.ts'
import { type AskedServer, askServer } from './server-questions.ts'

/** A pod may take so long until its Envoy has its first configuration. */
const YOUNG_MS = 60_000
const RESTART = 'make its pods anew: kubectl rollout restart, with the name of their Deployment'

interface MeshPod extends Pod {
  readonly spec?: NonNullable<Pod['spec']> & {
    readonly initContainers?: readonly Container[]
    readonly containers?: readonly Container[]
  }
}

const GATEWAYS = 'component in (mesh-gateway,ingress-gateway,terminating-gateway,api-gateway)'

/** Looks at all injected pods of the cluster, at those that should be and are not, and at the gateways of the release. */
export async function podChecks(asked: AskedServer, tools: ClusterTools, nowMs: number): Promise<readonly Finding[]> {
  const answer = await askServer('hanse connect status -format json', asked, tools)
  if (typeof answer !== 'string') return [answer]
  const { Proxies, Silent } = ProxiesReply.fromJson(JSON.parse(answer), '', { unknownKeys: 'skip' })
  const podsOf = async (...args: readonly string[]) =>
    (await tools.get<{ readonly items: readonly MeshPod[] }>(['pods', ...args]))?.items ?? []
  const isInjecting = asked.settings.injection.enabled
  const injected = isInjecting ? await podsOf('--all-namespaces', '--selector', INJECTED_PODS) : []
  const gateways = await podsOf('--selector', `${GATEWAYS},release=${asked.settings.release}`)
  // What prepares Envoy is not in the pods of built-in gateways, which follow servers in another way.
  const pods = [...injected, ...gateways.filter(({ spec }) => spec?.initContainers !== undefined)]
  const running = pods.filter(({ status, metadata }) => status?.phase === 'Running' && !metadata.deletionTimestamp)
  const wrong = [
    ...(isInjecting ? await leftOut(asked.settings, tools) : []),
    // A server that does not answer may be the one that a pod follows.
    ...running.flatMap((pod) =>
      findingsOf(pod, proxiesOf(pod, running, Proxies ?? []), (Silent ?? []).length > 0, asked, nowMs),
    ),
  ]
  const silent = (Silent ?? []).map(
    ({ Node, Reason }): Finding => ({ level: 'problem', what: `server ${Node}`, text: Reason }),
  )
  const all: Finding = { level: 'ok', what: 'pods in the mesh', text: `all ${running.length} follow a server` }
  return wrong.length + silent.length > 0 ? [...silent, ...wrong] : [all]
}

/** The proxies whose IDs begin with the name of a pod, and not with a longer one of another pod. */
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
  { settings }: AskedServer,
  nowMs: number,
): readonly Finding[] {
  const what = nameOf(pod)
  const refused = own
    .flatMap(({ Refusals }) => Refusals ?? [])
    .map(({ Kind, Reason }): Finding => ({ level: 'problem', what, text: `its Envoy refuses its ${Kind}: ${Reason}` }))
  if (refused.length > 0) return refused
  const isYoung = nowMs - Date.parse(pod.metadata.creationTimestamp ?? '') < YOUNG_MS
  if (own.length === 0 && !mayBeElsewhere && !isYoung) {
    const text = 'its Envoy follows no server: it goes on with old rules, and new intentions are not enforced there'
    return [{ level: 'problem', what, text, hint: RESTART }]
  }
  const warnings = warningsAbout(pod.metadata.annotations).map((text): Finding => ({ level: 'warning', what, text }))
  const containers = [...(pod.spec?.initContainers ?? []), ...(pod.spec?.containers ?? [])]
  const image = containers.find(({ name }) => name.startsWith('envoy-sidecar'))?.image
  if (image === undefined || image === settings.injection.envoyImage) return warnings
  const text = `its Envoy is ${image}, and new pods get ${settings.injection.envoyImage}`
  return [...warnings, { level: 'warning', what, text, hint: RESTART }]
}

const nameOf = ({ metadata }: KubeObject): string => `pod ${metadata.namespace}/${metadata.name}`

/** Pods that ask for a sidecar and have none, each with the reason: a restart helps only where the webhook would inject it now. */
async function leftOut(settings: ControllerSettings, tools: ClusterTools): Promise<readonly Finding[]> {
  const annotation = 'consul\\.hashicorp\\.com/connect-inject'
  const fields = '{.metadata.namespace} {.metadata.name} {.spec.hostNetwork} {.metadata.labels.app}'
  const template = `{range .items[?(@.metadata.annotations.${annotation}=="true")]}${fields}{"\\n"}{end}`
  const selector = `!${MARKS.status}`
  const args = ['get', 'pods', '--all-namespaces', '--selector', selector, '--output', `jsonpath=${template}`]
  const lines = (await tools.kubectl(args)).split('\n').filter((line) => line !== '')
  return lines.map((line) => {
    const [namespace = '', name = '', hostNetwork, app] = line.split(' ')
    const finding = (reason: string, hint: string): Finding => ({
      level: 'problem',
      what: `pod ${namespace}/${name}`,
      text: `it asks to be in the mesh, ${reason}: it is called and calls without intentions`,
      hint,
    })
    if (hostNetwork === 'true') return finding('but has hostNetwork', 'turn hostNetwork off, or remove the annotation')
    if (!mayJoin(namespace, settings.injection)) {
      return finding('but its namespace is excluded', 'see connectInject.k8sAllowNamespaces and k8sDenyNamespaces')
    }
    if (namespace === settings.namespace && app === 'consul') {
      return finding("but has the label of the release's own pods", 'change its label "app", or its namespace')
    }
    return finding('and was made when nobody injected it', RESTART)
  })
}
