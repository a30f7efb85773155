/**
 * Adapts the hints in a call diagnosis to Kubernetes. The servers write their hints for services that run on VMs.
 */
import { foldCase, resolveNaming, splitQualifiedName } from '#base'
import type { CallDiagnosis, HopCode } from '#client'
import { ANNOTATION_PREFIX, CONSUL_API_GROUP, type ControllerSettings, type KubeObject } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { ALL_NAMESPACES_ARGS, listObjectsIfAllowed } from '../cluster/mesh-pods.ts'
import { formatKubectlCommand, quoteShellWord } from '../cluster/waiting-pods.ts'

export type CallHop = CallDiagnosis['Hops'][number]

/** The two ends of a call, each as a mesh service and a Kubernetes namespace. */
export interface CallHintContext {
  readonly source: CallEnd
  readonly destination: CallEnd
  /** The datacenter that the user asked for. */
  readonly datacenter: string | undefined
  readonly settings: ControllerSettings
  readonly tools: ClusterTools
}

interface CallEnd {
  readonly service: string
  readonly namespace: string
}

interface ServiceIntentions extends KubeObject {
  readonly spec?: {
    readonly destination?: { readonly name?: string; readonly namespace?: string }
    readonly sources?: readonly { readonly name?: string; readonly namespace?: string }[]
  }
}

const RESOURCE = `serviceintentions.${CONSUL_API_GROUP}`

/** Replaces a hop's hint and suggested command with their Kubernetes equivalents. @throws TOOL_FAILED, TOOL_MISSING */
export async function withKubernetesHints(hop: CallHop, context: CallHintContext): Promise<CallHop> {
  if (hop.State === 'works') return hop
  const { tools, settings, datacenter } = context
  const is = (code: HopCode) => hop.Code === code
  const contextFlag = tools.context === undefined ? '' : ` -context ${quoteShellWord(tools.context)}`
  const own = (command: string) =>
    `hanse k8s ${command}${contextFlag}${tools.namespace === 'consul' ? '' : ` -namespace ${quoteShellWord(tools.namespace)}`}`
  const elsewhere = datacenter === undefined || datacenter === settings.datacenter ? '' : `, also in ${datacenter}`
  const check = (Hint: string) => ({ ...hop, Hint: `${Hint}; check the pods${elsewhere}`, Command: own('check') })
  if ((is('INTENTION_MISSING') || is('INTENTION_DENIES')) && settings.customResources)
    return { ...hop, ...(await intentionAdvice(hop, context)) }
  if (hop.Name === 'upstream') return { ...hop, Hint: upstreamHint(context), Command: '' }
  if (is('NOT_IN_MESH')) {
    const { hasQualifiedNames } = resolveNaming(settings.injection)
    const naming = hasQualifiedNames ? '; specify a service in another namespace as NAMESPACE/NAME' : ''
    return check(`the service needs a running pod with a sidecar${naming}`)
  }
  if (is('GATEWAY_DOWN'))
    return { ...hop, Hint: 'that cluster needs meshGateway.enabled and a ready gateway pod', Command: own('status') }
  if (is('PROXY_NOT_CURRENT')) return check(hop.Hint)
  if (is('PROXY_NOT_RUNNING')) return check("the pod's Envoy is not connected")
  if (is('SERVICE_NOT_HTTP'))
    return {
      ...hop,
      Hint: `if ${context.destination.service} serves TLS, set the protocol in its ServiceDefaults to tcp`,
    }
  if (is('CALLER_BLOCKED'))
    return { ...hop, Command: hop.Command.replace(' unblock ', () => ` unblock${contextFlag} `) }
  if (is('CALLS_FAILING')) return { ...hop, Command: `${hop.Command}${contextFlag}` }
  if (is('PROXY_LACKS_ENDPOINTS'))
    return check("if the sidecar's ACL token continues to lack permissions, recreate the pod")
  if (is('FEDERATION_PROBLEM')) return { ...hop, Command: own('status') }
  if (is('GATEWAY_BYPASSED'))
    return { ...hop, Hint: 'to go through gateways, set meshGateway.mode to "local" in the ProxyDefaults resource' }
  if (is('POD_NOT_READY')) {
    const Command = formatKubectlCommand(tools, 'get', 'pods', '--namespace', context.destination.namespace)
    return { ...hop, Hint: 'a pod receives calls only while it is ready and a Service selects it', Command }
  }
  return hop
}

/** Returns the name and namespace that a custom resource or annotation uses for the call's source or destination. */
function resourceName({ service, namespace }: CallEnd, settings: ControllerSettings) {
  const { hasQualifiedNames, isMigrating } = resolveNaming(settings.injection)
  if (!hasQualifiedNames) return { name: service, namespace }
  const split = splitQualifiedName(service)
  // During a migration to namespace-qualified names, an unqualified name refers to the service in the pod's namespace.
  return isMigrating && split.name === service ? { name: service, namespace } : split
}

function upstreamHint({ destination, datacenter, settings }: CallHintContext): string {
  if (/^peer:|\.virtual\./.test(destination.service))
    return `add "SERVICE.svc.PEER.peer:PORT" to the pod's annotation ${ANNOTATION_PREFIX}connect-service-upstreams, with a free local port`
  const { name, namespace } = resourceName(destination, settings)
  const { hasQualifiedNames } = resolveNaming(settings.injection)
  const upstream = [hasQualifiedNames ? `${name}.${namespace}` : name, 'PORT', datacenter ?? []].flat()
  return `add "${upstream.join(':')}" to the pod's annotation ${ANNOTATION_PREFIX}connect-service-upstreams, replacing PORT with a free local port`
}

/**
 * Suggests a command that allows the call. A service can have only one ServiceIntentions resource, so if that resource
 * exists, the command edits it.
 */
async function intentionAdvice(hop: CallHop, context: CallHintContext): Promise<Partial<CallHop>> {
  const { settings, tools } = context
  const isQualified = resolveNaming(settings.injection).hasQualifiedNames
  // A resolver may have redirected the call, and the intention must be for the redirect target.
  const to = resourceName({ ...context.destination, service: hop.Service }, settings)
  const from = resourceName(context.source, settings)
  const names = (given: { readonly name?: string; readonly namespace?: string }, owner: KubeObject, end: typeof to) =>
    foldCase(given.name ?? '') === foldCase(end.name) &&
    (!isQualified || (given.namespace || owner.metadata.namespace) === end.namespace)
  const all = await listObjectsIfAllowed<ServiceIntentions>(tools, RESOURCE, ...ALL_NAMESPACES_ARGS)
  const existing = all.find((each) => names(each.spec?.destination ?? {}, each, to))
  const source = { name: from.name, ...(isQualified ? { namespace: from.namespace } : {}), action: 'allow' }
  if (existing !== undefined) {
    const { name, namespace = '' } = existing.metadata
    const object = [RESOURCE, name, '--namespace', namespace]
    const sources = existing.spec?.sources ?? []
    if (sources.length === 0 || sources.some((each) => names(each, existing, from))) {
      const Hint = `change the source "${from.name}" in the ServiceIntentions ${namespace}/${name}`
      return { Hint, Command: formatKubectlCommand(tools, 'edit', ...object) }
    }
    const ofNamespace = isQualified && from.namespace !== namespace ? ` of the namespace ${from.namespace}` : ''
    const patch = JSON.stringify([{ op: 'add', path: '/spec/sources/-', value: source }])
    return {
      Hint: `add ${from.name}${ofNamespace} to the sources of the ServiceIntentions ${namespace}/${name}`,
      Command: formatKubectlCommand(tools, 'patch', ...object, '--type', 'json', '--patch', patch),
    }
  }
  // Do not suggest a new resource if the service-intentions config entry already exists. Such an entry belongs to a
  // resource in another cluster or was written through the API.
  if (hop.Code === 'INTENTION_DENIES') return {}
  const resource = {
    ...{ apiVersion: `${CONSUL_API_GROUP}/v1alpha1`, kind: 'ServiceIntentions', metadata: to },
    spec: { destination: { name: to.name }, sources: [source] },
  }
  return {
    Hint: `create a ServiceIntentions resource in namespace ${to.namespace}; if another cluster already has a ServiceIntentions for ${to.name}, add the caller to that resource instead`,
    Command: `echo ${quoteShellWord(JSON.stringify(resource))} | ${formatKubectlCommand(tools, 'create', '--filename', '-')}`,
  }
}
