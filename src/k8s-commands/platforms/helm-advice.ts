/**
 * Presents a platform's values as flags for Helm, for users who apply them on their own.
 */
import { errorMessageOf } from '#base'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import {
  choosesLoadBalancer,
  PLATFORM_CHECK,
  type PlatformSurvey,
  type SurveyedRelease,
  surveyPlatform,
} from './survey.ts'
import { type FlatValues, SERVICE_ANNOTATIONS } from './table.ts'

/** Annotations must stay strings, and their escaped dots must survive the shell. */
export const toHelmFlags = (values: FlatValues): string =>
  Object.entries(values)
    .map(([path, value]) =>
      path.startsWith(SERVICE_ANNOTATIONS) ? `--set-string '${path}=${value}'` : `--set ${path}=${value}`,
    )
    .join(' ')

/** The result is only advice, so a failure to read the cluster does not stop an installation. */
export async function checkPlatform(release: SurveyedRelease, tools: ClusterTools): Promise<readonly Finding[]> {
  try {
    return helmAdvice(await surveyPlatform(release, tools), release)
  } catch (error) {
    tools.signal.throwIfAborted()
    return [{ level: 'warning', what: PLATFORM_CHECK, text: `not known: ${errorMessageOf(error)}` }]
  }
}

function helmAdvice(survey: PlatformSurvey, { settings, values }: SurveyedRelease): readonly Finding[] {
  const { findings, needs, loadBalancers, workingService } = survey
  const what = PLATFORM_CHECK
  const advice = (isForGateway: boolean, text: string, hint: string): Finding =>
    isForGateway && !settings.meshGateway.enabled
      ? { level: 'ok', what, text: `${text}; if you enable mesh gateways, ${hint}` }
      : { level: 'warning', what, text, hint }
  const all = needs.map((need) => advice(need.part === 'gateway', need.reason, `give Helm ${toHelmFlags(need.values)}`))
  if (loadBalancers && workingService === undefined && !choosesLoadBalancer(values)) {
    const internal = loadBalancers.internal ? toHelmFlags(loadBalancers.internal) : "your cloud's annotations"
    const hint = `give Helm ${toHelmFlags(loadBalancers.public)} for a public one, or ${internal} for an internal one`
    all.push(advice(true, "the values do not say whether the mesh gateways' load balancer is public", hint))
  }
  return [...findings, ...all]
}
