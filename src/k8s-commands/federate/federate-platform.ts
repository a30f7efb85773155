/**
 * Decides which of a platform's values `hanse k8s federate` applies, and which of them wait for the user's flag.
 */
import { type ControllerSettings, type HelmValues, isOutboundOnly } from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'
import { readUserValues } from '../helm/user-values.ts'
import { at, merged, withValue } from '../helm/values.ts'
import { readFirstIpFamily } from '../platforms/cluster-facts.ts'
import {
  choosesLoadBalancer,
  conflictsWithText,
  PLATFORM_CHECK,
  type PlatformSurvey,
  type SurveyedRelease,
  surveyPlatform,
} from '../platforms/survey.ts'
import { type FlatValues, type Need, SERVICE_ANNOTATIONS } from '../platforms/table.ts'
import type { ClusterPlan } from './federate-options.ts'

const what = PLATFORM_CHECK
const SERVICE_SPEC = 'meshGateway.service.additionalSpec'
const PUBLIC_FLAG = '-allow-public-load-balancer'

interface Decision {
  /** The values to merge into the release's. An undefined one removes the release's. */
  readonly values: HelmValues
  readonly findings: readonly Finding[]
}

const NOTHING: Decision = { values: {}, findings: [] }
const report = (level: Finding['level'], text: string, hint: string): Decision => ({
  values: {},
  findings: [{ level, what, text, hint }],
})
const listed = (values: FlatValues): string =>
  Object.entries(values)
    .map(([path, value]) => `${path}=${value}`)
    .join(', ')
const nested = (entries: readonly (readonly [string, unknown])[]): HelmValues =>
  merged(...entries.map(([path, value]) => withValue({}, path, value)))
const apply = (values: FlatValues, reason: string): Decision => ({
  values: nested(Object.entries(values)),
  findings: [{ level: 'ok', what, text: `setting ${listed(values)}, because ${reason}` }],
})

interface PlatformPlan extends Pick<ClusterPlan, 'present' | 'peer' | 'allowPrivileged' | 'allowPublicLoadBalancer'> {
  readonly cluster: Pick<ClusterPlan['cluster'], 'tools' | 'valuesFiles' | 'set'>
  /** The prefix of the cluster's flags. */
  readonly role: string
}

/** @throws TOOL_FAILED, TOOL_MISSING */
export async function planPlatformValues(plan: PlatformPlan, settings: ControllerSettings): Promise<Decision> {
  const { role, present } = plan
  const { tools, valuesFiles, set } = plan.cluster
  const given = await readUserValues(valuesFiles, set)
  const release = { settings, values: merged(present ?? {}, given), isInstalled: present !== undefined }
  const survey = await surveyPlatform(release, tools)
  // A cluster on its own gets its gateways, and their values, when it federates.
  const hasGateways = plan.peer !== undefined || settings.meshGateway.enabled
  const needs = survey.needs.filter(({ part }) => hasGateways || part !== 'gateway')
  const decisions = [
    isOutboundOnly(settings) ? NOTHING : await decideIpFamilies(plan, release.values),
    ...needs.map((need) => decideNeed(need, release, plan.allowPrivileged, role)),
    hasGateways ? decideLoadBalancer(survey, release.values, given, plan.allowPublicLoadBalancer) : NOTHING,
  ]
  return {
    values: merged(...decisions.map(({ values }) => values)),
    findings: [survey, ...decisions].flatMap(({ findings }) => findings),
  }
}

/** A Service has only its cluster's first IP family, which the other cluster may lack. A single-stack cluster ignores the value. */
async function decideIpFamilies({ cluster, peer }: PlatformPlan, values: HelmValues): Promise<Decision> {
  if (peer === undefined || at(values, SERVICE_SPEC) !== undefined) return NOTHING
  const [one, other] = await Promise.all([cluster.tools, peer].map((tools) => readFirstIpFamily(tools)))
  if (!one || !other || one === other) return NOTHING
  return apply({ [`${SERVICE_SPEC}.ipFamilyPolicy`]: 'PreferDualStack' }, "the clusters' first IP families differ")
}

function decideNeed(
  need: Need,
  release: SurveyedRelease,
  allowsPrivileged: boolean | undefined,
  role: string,
): Decision {
  const addsRedirector = need.part === 'redirector' && release.settings.injection.redirectorPort === 0
  if (!addsRedirector || allowsPrivileged) return apply(need.values, need.reason)
  // The applications of an installed release may run in namespaces that allow NET_ADMIN.
  return report(
    release.isInstalled ? 'warning' : 'problem',
    `${need.reason}, so injected pods need the redirector, a privileged DaemonSet`,
    `pass -allow-privileged, which sets ${listed(need.values)}. If your applications' namespaces allow NET_ADMIN, pass -${role}-set connectInject.cni.enabled=false and -verify=false instead`,
  )
}

/**
 * Only the user knows whether the clusters' networks are connected, and some clouds cannot convert a load balancer
 * later, so there is no default. The flag overrides what an earlier run left in the release, but not `given`.
 */
function decideLoadBalancer(
  { loadBalancers, workingService }: PlatformSurvey,
  values: HelmValues,
  given: HelmValues,
  isPublic: boolean | undefined,
): Decision {
  if (loadBalancers === undefined) return NOTHING
  if (isPublic === undefined) {
    if (workingService !== undefined || choosesLoadBalancer(values)) return NOTHING
    const hint = `pass ${PUBLIC_FLAG} if the clusters connect over the internet, or ${PUBLIC_FLAG}=false if their private networks are connected`
    return report('problem', 'the mesh gateways need a public or an internal load balancer', hint)
  }
  const { internal = {} } = loadBalancers
  const [kind, wanted] = isPublic ? ['a public', loadBalancers.public] : ['an internal', internal]
  const removed = Object.keys(internal).filter((path) => !(path in wanted) && at(values, path) !== undefined)
  const differing = Object.keys(wanted).filter((path) => at(values, path) !== wanted[path])
  const isKnown = Object.keys(wanted).length > 0
  if (isKnown && differing.length + removed.length === 0) return NOTHING
  if (workingService !== undefined) {
    const hint = `to replace it with ${kind} one, which changes its address, delete the Service and run the command again`
    return report('warning', `${PUBLIC_FLAG} does not change the load balancer of Service "${workingService}"`, hint)
  }
  const isUsers = (path: string) => at(given, path) !== undefined || conflictsWithText(path, values)
  if (!isKnown || at(given, SERVICE_ANNOTATIONS) === null || [...differing, ...removed].some(isUsers)) {
    if (isPublic && choosesLoadBalancer(values)) return NOTHING
    const needed = isKnown ? listed(wanted) : "your cloud's annotations and meshGateway.service.type=LoadBalancer"
    const cause = isKnown ? `your own ${SERVICE_ANNOTATIONS} take precedence` : "this cloud's annotations are not known"
    return report('problem', `cannot request ${kind} load balancer: ${cause}`, `omit ${PUBLIC_FLAG}, and set ${needed}`)
  }
  const applied = apply(wanted, `you chose ${kind} load balancer`)
  return { ...applied, values: merged(nested(removed.map((path) => [path, undefined])), applied.values) }
}
