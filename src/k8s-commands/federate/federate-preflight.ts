/**
 * The checks that `hanse k8s install` and `federate` run on all clusters before they change anything.
 */
import { type Clock, continueLines, resolveNaming } from '#base'
import {
  type ControllerSettings,
  decodeSecretValue,
  type HelmValues,
  INJECTED_PODS_SELECTOR,
  isOutboundOnly,
  kubernetesError,
  type Secret,
  secretNames,
} from '#kubernetes'
import { ADMISSION_CHECK } from '../admission/admission-preflight.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { isOmitted, isSwitchedOn, NAMESPACES, SWITCHES, TLS } from '../helm/switches.ts'
import { readUserValues } from '../helm/user-values.ts'
import { merged } from '../helm/values.ts'
import { GATEWAYS_CHECK } from '../preflight/gateway-effects.ts'
import { renderChart, runClusterPreflightChecks } from '../preflight/preflight.ts'
import type { PendingCaReader } from '../preflight/server-cert-check.ts'
import { SWITCHES_CHECK } from '../preflight/switch-check.ts'
import { CHANGES_CHECK } from '../upgrade/installed-version.ts'
import {
  buildInvitationJoinOptions,
  type ClusterPlan,
  clusterPlanOf,
  type FederatePlan,
  plannedPrimaryValues,
  plannedSecondaryValues,
} from './federate-options.ts'
import { planPlatformValues } from './federate-platform.ts'
import { invitedSecondaryHelmValues, secondaryHelmValues } from './federation-values.ts'

export const describeFinding = ({ what, text, hint }: Finding, { name }: ClusterTools): string =>
  [`${name}: ${what}: ${text}`, ...(hint === undefined ? [] : [`  hint: ${hint}`])]
    .map((field) => continueLines(field, '  '))
    .join('\n')

/** Counts the injected pods in a cluster. */
async function injectedPodCount(tools: ClusterTools): Promise<number> {
  const args = ['pods', '--all-namespaces', '--selector', INJECTED_PODS_SELECTOR]
  return (await tools.listTrimmed<object>(args, () => ({}))).length
}

/** Returns the CA certificate that the primary's federation secret has, or will have. */
async function readFederationCa(primary: ControllerSettings, tools: ClusterTools): Promise<string | undefined> {
  const { federation, caCert } = secretNames(primary)
  const read = async (name: string, key: string) => decodeSecretValue(await tools.get<Secret>(['secret', name]), key)
  return (await read(federation, 'caCert')) ?? read(caCert.secretName, caCert.secretKey)
}

/** Lists the switches that would be on in only one datacenter. */
function describeMismatches(primary: ControllerSettings, secondary: ControllerSettings): readonly string[] {
  return SWITCHES.flatMap(({ path, feature, isOn, breaks, guide }) => {
    if (breaks.federation === undefined || isOn(primary) === isOn(secondary)) return []
    const where = isOn(primary) ? 'primary' : 'secondary'
    const hint = `${breaks.federation}, and an installed release keeps its own unless you pass a value; see ${guide}`
    return [`only the ${where} would have ${feature} (${path})\n  hint: ${hint}`]
  })
}

/** The chart's message does not say how to give TLS to an installed release, or that this interrupts it. */
function describeMissingTls(plan: FederatePlan, role: ClusterPlan['role']): readonly string[] {
  const present = plan.present[role]
  if (present === undefined || isSwitchedOn(merged(present, plan.given[role]), TLS)) return []
  const text = 'the installed release has no TLS, and this command turns on no switch under running pods'
  const hint = `follow ${TLS.guide}, or accept the interruption with -${role}-set ${TLS.path}=true`
  return [`${plan[role].tools.name}: ${text}\n  hint: ${hint}`]
}

/** Lists the switches that a new release would lose, because the user's values replace them with `auto` or null. */
async function describeErasedSwitches({ cluster }: ClusterPlan, values: HelmValues): Promise<readonly string[]> {
  const all = merged(values, await readUserValues(cluster.valuesFiles, cluster.set))
  return SWITCHES.filter((each) => isSwitchedOn(values, each) && isOmitted(all, each) && !isSwitchedOn(all, each)).map(
    ({ feature, path }) =>
      `${cluster.tools.name}: "auto" or null in the given values would turn off ${feature}\n  hint: set ${path} to true or false`,
  )
}

/** The checks whose warnings an installation prints. */
const PRINTED_CHECKS: readonly string[] = [SWITCHES_CHECK, CHANGES_CHECK, ADMISSION_CHECK, GATEWAYS_CHECK, 'values']

/**
 * Checks one cluster with the values that it would get, and prints what is not a problem.
 * @returns the settings, unless the chart rejects the values, the platform's values, and the problems
 */
export async function preflightCluster(
  plan: ClusterPlan,
  values: HelmValues,
  print: (line: string) => void,
  clock: Clock,
  readPendingCa?: PendingCaReader,
) {
  const { release, chart, upgradeCheck, enableNamespaces, present } = plan
  const { tools, valuesFiles, set } = plan.cluster
  const problems = present === undefined ? [...(await describeErasedSwitches(plan, values))] : []
  let platformValues: HelmValues = {}
  /** The platform's needs depend on the rendered chart, and the other checks must see the chart with its values. */
  const renderForPlatform = async () => {
    const options = { release, chart, valuesFiles, values, set, upgradeCheck, isUpgrade: present !== undefined }
    const rendered = await renderChart(options, tools)
    if ('level' in rendered) return { options, rendered }
    const platform = await planPlatformValues(plan, rendered.settings)
    for (const finding of platform.findings) {
      const report = describeFinding(finding, tools)
      if (finding.level === 'problem') problems.push(report)
      else print(finding.level === 'ok' ? `   ${report}` : `Warning: ${report}`)
    }
    if (Object.keys(platform.values).length === 0) return { options, rendered }
    platformValues = platform.values
    const fitted = { ...options, values: merged(values, platform.values) }
    return { options: fitted, rendered: await renderChart(fitted, tools) }
  }
  const { options, rendered } = await renderForPlatform()
  const found =
    'level' in rendered ? [rendered] : await runClusterPreflightChecks(options, rendered, tools, clock, readPendingCa)
  for (const finding of found) {
    const { level, what, text } = finding
    if (level === 'ok' && what === SWITCHES_CHECK) print(`   ${tools.name}: ${text}`)
    const report = describeFinding(finding, tools)
    if (level === 'warning' && PRINTED_CHECKS.includes(what)) print(`Warning: ${report}`)
    if (level === 'problem') problems.push(report)
  }
  if ('level' in rendered) return { settings: undefined, platformValues, problems }
  const { hasFlatNames } = resolveNaming(rendered.settings.injection)
  const isRejected = found.some(({ level, what }) => level === 'problem' && what === SWITCHES_CHECK)
  const skipsMigration = present !== undefined && !isSwitchedOn(present, NAMESPACES) && !hasFlatNames && !isRejected
  const pods = skipsMigration ? await injectedPodCount(tools) : 0
  if (pods > 0) {
    const text = `${tools.name}: namespaces: ${pods} injected pods have service names without a namespace. Once namespaces are enabled, calls to and from these pods can fail until the pods are restarted`
    const hint = `follow the migration in ${NAMESPACES.guide}`
    // Fail if the `-enable-namespaces` flag would cause this outage. Only warn if the user set the Helm value
    // explicitly, because that is how a user accepts the outage.
    if (enableNamespaces) problems.push(`${text}\n  hint: omit -enable-namespaces, and ${hint}`)
    else print(`Warning: ${text}. To avoid that, ${hint}`)
  }
  return { settings: rendered.settings, platformValues, problems }
}

/**
 * Finds problems that would make federation fail halfway: values that the chart rejects, duplicate datacenter names,
 * and objects owned by another release.
 *
 * @returns the URL of the secondary's Kubernetes API, which the primary uses to verify logins, and the values for
 *   each cluster's platform
 * @throws CLUSTERS_UNFIT, listing all problems
 */
export async function preflightBothClusters(plan: FederatePlan, print: (line: string) => void, clock: Clock) {
  const { secondary, invite: invites } = plan
  const problems: string[] = []
  const platformValues = { primary: {}, secondary: {} }
  const check = async (role: ClusterPlan['role'], values: HelmValues, readPendingCa?: PendingCaReader) => {
    const result = await preflightCluster(clusterPlanOf(plan, role), values, print, clock, readPendingCa)
    problems.push(...result.problems)
    if (!result.settings) problems.push(...describeMissingTls(plan, role))
    platformValues[role] = result.platformValues
    return result.settings
  }
  const url = ['config', 'view', '--minify', '--output', 'jsonpath={.clusters[0].cluster.server}']
  const apiUrl = (await secondary.tools.kubectl(url)).trim()
  const settings = await check('primary', plannedPrimaryValues(plan, plan.present.primary))
  if (settings !== undefined) {
    const { datacenter, acls } = settings
    const names = secretNames(settings)
    // Use a placeholder, because the federation secret does not exist yet. This check depends only on which keys the
    // secret has, not on their values.
    const secret = {
      caCert: '',
      caKey: '',
      serverConfig: { primaryDatacenter: datacenter, primaryGateways: [] },
      ...(acls.manage ? { replicationToken: '' } : {}),
      ...(names.gossipKey.secretName === '' ? {} : { gossipEncryptionKey: '' }),
    }
    const joining = { datacenter: secondary.datacenter, secret, secretName: names.federation, apiUrl }
    const present = plan.present.secondary
    const values = invites
      ? invitedSecondaryHelmValues(present, buildInvitationJoinOptions(secondary.datacenter, settings, present))
      : secondaryHelmValues(present, joining)
    const readPendingCa = async (name: string) =>
      !invites && name === names.federation ? readFederationCa(settings, plan.primary.tools) : undefined
    const other = await check('secondary', plannedSecondaryValues(plan, values, settings, present), readPendingCa)
    if (invites && other?.datacenter === datacenter) {
      const hint = 'give each datacenter a unique name'
      problems.push(
        `${secondary.tools.name}: this datacenter and the primary are both named "${datacenter}"\n  hint: ${hint}`,
      )
    }
    if (other && isOutboundOnly(other) && settings.tunnelRole !== 'accept') {
      const hint = "set meshGateway.acceptTunnels to true in the primary's values"
      problems.push(`${plan.primary.tools.name}: the primary would refuse the secondary's tunnels\n  hint: ${hint}`)
    }
    if (other) problems.push(...describeMismatches(settings, other).map((text) => `${secondary.tools.name}: ${text}`))
  }
  if (problems.length > 0) throw kubernetesError('CLUSTERS_UNFIT', { problems })
  return { apiUrl, platformValues }
}
