/**
 * Finds the Helm values that a release still lacks on its cluster, from the table and by asking the cluster.
 */
import { type ControllerSettings, type HelmValues, isOutboundOnly } from '#kubernetes'
import { checkAdmission } from '../admission/admission-preflight.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { clusterDnsObstacle } from '../dns/cluster-dns.ts'
import { at } from '../helm/values.ts'
import { type ClusterFacts, readClusterFacts } from './cluster-facts.ts'
import { isLoadBalancerPending, readGatewayService } from './gateway-service.ts'
import { socketBalancerFindings } from './socket-balancer.ts'
import {
  ANY_CLOUD,
  dnsRedirection,
  type LoadBalancerKinds,
  type Need,
  PLATFORMS,
  type Platform,
  redirector,
  SERVICE_ANNOTATIONS,
  SERVICE_TYPE,
} from './table.ts'

export const PLATFORM_CHECK = 'platform'
/** The annotations with which clouds select an internal or a public load balancer. */
const KIND_ANNOTATION = /load-balancer-(?:internal|scheme)|\/load-balancer-type/

/** A release as the user has configured it, without the platform's values. */
export interface SurveyedRelease {
  readonly settings: ControllerSettings
  readonly values: HelmValues
  readonly isInstalled: boolean
}

export interface PlatformSurvey {
  /** The recognized platforms, and what the user must change on them. */
  readonly findings: readonly Finding[]
  readonly needs: readonly Need[]
  /** Set if the gateways' Service is a load balancer, and the cluster may be in a cloud. */
  readonly loadBalancers: LoadBalancerKinds | undefined
  /** The name of the gateways' Service if it has an address, on which other datacenters may depend. */
  readonly workingService: string | undefined
}

/** Changes nothing. @throws TOOL_FAILED, TOOL_MISSING */
export async function surveyPlatform(release: SurveyedRelease, tools: ClusterTools): Promise<PlatformSurvey> {
  const { settings, values, isInstalled } = release
  const [facts, service] = await Promise.all([readClusterFacts(tools), readGatewayService(settings.release, tools)])
  const platforms = PLATFORMS.filter(({ matches }) => matches(facts))
  const workingService = service && !isLoadBalancerPending(service) ? service.metadata.name : undefined
  const isUsed: Record<Need['part'], boolean> = {
    gateway:
      !isOutboundOnly(settings) && workingService === undefined && settings.meshGateway.wanAddress.source === 'Service',
    // In the host network, the kubelet has port 10250.
    webhook: String(at(values, 'connectInject.hostNetwork')) !== 'true',
    redirector: settings.injection.enabled && settings.injection.transparentProxy,
    dns: settings.injection.enabled,
    // The files on the servers' volumes belong to the UID with which they were installed.
    uids: !isInstalled,
  }
  const needs = platforms.flatMap((platform) => platform.needs ?? [])
  const isOpen = (part: Need['part']) => isUsed[part] && !needs.some((need) => need.part === part)
  const mayRedirect = isOpen('redirector') && !platforms.some((platform) => platform.forbidsRedirector)
  const [obstacle, isRejected] = await Promise.all([
    isOpen('dns') && clusterDnsObstacle(tools, settings.domain),
    mayRedirect && rejectsNetAdmin(settings, tools),
  ])
  if (obstacle) needs.push(dnsRedirection(obstacle))
  if (isRejected) needs.push(redirector('the API server rejects pods with NET_ADMIN'))
  const hasLoadBalancer =
    !isOutboundOnly(settings) &&
    String(at(values, 'meshGateway.service.enabled')) !== 'false' &&
    (at(values, SERVICE_TYPE) ?? 'LoadBalancer') === 'LoadBalancer'
  const kinds = platforms.find((each) => each.loadBalancers)?.loadBalancers ?? (facts.nodes ? undefined : ANY_CLOUD)
  return {
    findings: [...describePlatforms(platforms, facts), ...socketBalancerFindings(facts)],
    needs: needs.filter(({ part }) => isUsed[part]).flatMap((need) => unmetPartOf(need, release)),
    loadBalancers: hasLoadBalancer ? kinds : undefined,
    workingService,
  }
}

/** Whether the dry run of an injected pod fails in a way that the redirector repairs. */
async function rejectsNetAdmin(settings: ControllerSettings, tools: ClusterTools): Promise<boolean> {
  const findings = await checkAdmission({ settings, objects: [] }, tools)
  return findings.some(({ hint }) => hint?.includes('connectInject.cni.enabled=true'))
}

/** Whether a value would replace annotations that the user wrote as one string, which Helm cannot merge. */
export const conflictsWithText = (path: string, values: HelmValues): boolean =>
  path.startsWith(`${SERVICE_ANNOTATIONS}.`) && typeof at(values, SERVICE_ANNOTATIONS) === 'string'

/** Whether the user's values ask for a load balancer, or say of which kind it is. */
export const choosesLoadBalancer = (values: HelmValues): boolean =>
  Boolean(at(values, SERVICE_TYPE)) || KIND_ANNOTATION.test(JSON.stringify(at(values, SERVICE_ANNOTATIONS) ?? ''))

function unmetPartOf(need: Need, { values, isInstalled }: SurveyedRelease): readonly Need[] {
  const entries = Object.entries(need.values)
  const [first = '', wanted] = entries[0] ?? []
  const chosen = at(values, first)
  // An installed release already works with its defaults for the other values.
  if (chosen !== undefined && (isInstalled || String(chosen) !== String(wanted))) return []
  const unset = entries.filter(([path]) => at(values, path) === undefined && !conflictsWithText(path, values))
  return unset.length === 0 ? [] : [{ ...need, values: Object.fromEntries(unset) }]
}

function describePlatforms(platforms: readonly Platform[], { nodes }: ClusterFacts): readonly Finding[] {
  const what = PLATFORM_CHECK
  const texts = [platforms.map(({ name }) => name).join(', '), ...platforms.map((each) => each.prerequisite)]
  const text = texts.filter(Boolean).join('; ')
  const findings: Finding[] = text === '' ? [] : [{ level: 'ok', what, text }]
  if (nodes === undefined)
    findings.push({
      level: 'warning',
      what,
      text: 'not fully known, because you may not list Nodes',
      hint: 'take the values from docs/reference/requirements.md#platforms',
    })
  return findings
}
