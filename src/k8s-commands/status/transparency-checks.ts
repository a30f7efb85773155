/**
 * Finds the pods whose applications see their connections differently than without a sidecar. Whole nodes or clusters
 * share each cause, so it gets one warning.
 */
import { HanseError, POD_RULE_FAILURES } from '#base'
import type { ProxyStatus } from '#codec'
import {
  AnnotationReader,
  asksForDnsRedirection,
  CONSUL_DNS,
  hasOutdatedDnsRedirection,
  INIT_CONTAINER_NAME,
  type InjectionSettings,
  ignoredAnnotationMessage,
  type MeshPod,
  namespacedNameOf,
  type PodMeshOptions,
  resolvePodMeshOptions,
  whyDnsRedirectionIsIgnored,
} from '#kubernetes'
import { resolveEnvoyFeatures } from '#mesh'
import type { Finding } from '../cluster/finding.ts'

type Cause = Required<Pick<Finding, 'text' | 'hint'>>

const MAX_NAMES = 3
const PAGE = 'docs/reference/applications.md'
const DNS_PAGE = 'docs/reference/dns.md#redirect-queries-in-each-pod'
const OLD_ENVOY: Cause = {
  text: 'Envoy is older than 1.38, so the application sees its own pod IP as every caller',
  hint: `use a newer Envoy image; see ${PAGE}`,
}
const OUTDATED_DNS: Cause = {
  text: 'mesh names may not resolve, because DNS redirection is missing, or has an earlier DNS Service IP or domain',
  hint: 'recreate the pods: run kubectl rollout restart on their workloads',
}

/**
 * @param proxiesOf - returns a pod's connected proxies
 * @param dnsAddress - the IP of the DNS Service, if the release lets pods redirect queries to it
 */
export function checkTransparency(
  pods: readonly MeshPod[],
  proxiesOf: (pod: MeshPod) => readonly ProxyStatus[],
  settings: InjectionSettings,
  dnsAddress?: string,
): readonly Finding[] {
  const found = pods.flatMap((pod) =>
    [...missingRules(pod), ...causesInOptions(pod, proxiesOf(pod), settings, dnsAddress)].map((cause) => ({
      pod,
      cause,
    })),
  )
  return [...Map.groupBy(found, ({ cause }) => cause.text).values()].map((same) => {
    const names = same.slice(0, MAX_NAMES).map(({ pod }) => namespacedNameOf(pod))
    const others = same.length > MAX_NAMES ? ` and ${same.length - MAX_NAMES} more` : ''
    const { text, hint } = same[0]!.cause
    return { level: 'warning', what: 'applications', text: `${text} (${names.join(', ')}${others})`, hint }
  })
}

/** Shows only our own texts, because a tenant can choose the init container's termination message. */
function missingRules({ status }: MeshPod): readonly Cause[] {
  const init = status?.initContainerStatuses?.find(({ name }) => name === INIT_CONTAINER_NAME)
  return Object.entries(POD_RULE_FAILURES).flatMap(([rule, text]) => {
    const page = rule === 'redirect-dns' ? DNS_PAGE : PAGE
    const hint = `the log of the container ${INIT_CONTAINER_NAME} has the reason, and ${page} the requirements`
    return init?.state?.terminated?.message?.includes(text) ? { text, hint } : []
  })
}

function causesInOptions(
  pod: MeshPod,
  proxies: readonly ProxyStatus[],
  settings: InjectionSettings,
  dnsAddress: string | undefined,
): readonly Cause[] {
  const options = optionsOf(pod, settings)
  if (!options) return []
  const annotations = new AnnotationReader(pod.metadata.annotations)
  const dnsReason = asksForDnsRedirection(annotations) && whyDnsRedirectionIsIgnored(options, settings)
  const isOld = ({ Version: version }: ProxyStatus) => resolveEnvoyFeatures({ version }).isTooOldForCallerIP
  return [
    ...(options.preservesCallerIP && proxies.some(isOld) ? [OLD_ENVOY] : []),
    ...(dnsAddress && hasOutdatedDnsRedirection(pod, options, settings, dnsAddress) ? [OUTDATED_DNS] : []),
    ...(dnsReason ? [{ text: ignoredAnnotationMessage(CONSUL_DNS, dnsReason), hint: `see ${DNS_PAGE}` }] : []),
  ]
}

/** Another check reports a pod with an invalid annotation. */
function optionsOf(pod: MeshPod, settings: InjectionSettings): PodMeshOptions | undefined {
  try {
    return resolvePodMeshOptions(pod, {}, settings)
  } catch (error) {
    if (error instanceof HanseError) return undefined
    throw error
  }
}
