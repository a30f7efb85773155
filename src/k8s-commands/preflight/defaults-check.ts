/**
 * The preflight check of `global.defaults`: lists what the generation changes in an installed release, and rejects the
 * changes that need a migration first.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  changedOptions,
  DEFAULTS_CHANGES,
  type Defaults,
  describeChangedOption,
  lazy,
  resolveDefaults,
  resolveNaming,
  resolveReleaseDefaults,
  resolveWorkloadOptions,
} from '#base'
import { type ControllerSettings, type KubeObject, meetsFederationPrerequisites } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { injectedPodsSummary } from '../cluster/dependents.ts'
import type { Finding } from '../cluster/finding.ts'
import { listInjectedPods } from '../cluster/mesh-pods.ts'
import { DEFAULTED_VALUES } from '../helm/chart-defaults.ts'
import { identityChangeWarnings } from './identity-check.ts'
import { localEntryWarnings } from './local-entries-check.ts'

/** The chart's list of the values that the user left to the generation. */
const DEFAULTED_VALUES_ANNOTATION = 'hanse/defaulted-values'
export const DEFAULTS_CHECK = 'defaults'

/** The options that are judged by the release's values, or that do not concern the chart's servers. */
const NOT_LISTED: ReadonlySet<keyof Defaults> = new Set([
  ...DEFAULTED_VALUES.map(({ option }) => option),
  ...(['sanitizedForwardingHeaders', 'largerSidecarCpuRequest', 'syncsCatalog'] as const),
  ...(['requiresUsableJoin', 'serverPortRanges', 'clockBasedFirstIndex'] as const),
])

/**
 * Compares an installed release with its upgrade. An explicit value is never rejected, because that is how a user
 * migrates, or accepts the interruption.
 *
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function checkDefaults(
  { settings: before, servers }: { readonly settings: ControllerSettings; readonly servers: number },
  { settings: after, objects }: { readonly settings: ControllerSettings; readonly objects: readonly KubeObject[] },
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const what = DEFAULTS_CHECK
  const findings = describeGenerationChange(before, after).map((text): Finding => ({ level: 'ok', what, text }))
  findings.push(...forwardingHeaderWarnings(before, after))
  const listPods = lazy(() => listInjectedPods(before, tools))
  for (const warning of await identityChangeWarnings(before, after, tools, listPods))
    findings.push({ ...warning, what })
  for (const warning of await localEntryWarnings(before, after, tools)) findings.push({ ...warning, what })
  const defaulted = objects.flatMap(({ metadata }) => metadata.annotations?.[DEFAULTED_VALUES_ANNOTATION]?.split(','))
  const changed = DEFAULTED_VALUES.filter(({ path, isOn }) => defaulted.includes(path) && isOn(before) !== isOn(after))
  const injectsFlatPods = after.injection.enabled && !resolveNaming(after.injection).hasQualifiedNames
  const leavesLoopback = injectsFlatPods && !forwardsToPodIP(before) && forwardsToPodIP(after)
  if (changed.length === 0 && !leavesLoopback) return findings

  const pods = (await injectedPodsSummary(before, tools, listPods))?.count
  if (pods && leavesLoopback) {
    const text = `${pods}. With transparent proxy, an application that listens only on 127.0.0.1 becomes unreachable when its pod is recreated, because Envoy then connects to the pod IP`
    const hint =
      'make such applications listen on 0.0.0.0, or set the annotation consul.hashicorp.com/connect-service-port in their pod templates'
    findings.push({ level: 'warning', what, text, hint })
  }
  const dependents = [
    ['pods', pods],
    ['servers', servers > 1 && `the release has ${servers} servers`],
    ['federation', meetsFederationPrerequisites(before) && 'the release has mesh gateways for federation'],
  ] as const
  for (const { path, option, feature, isOn, effect = DEFAULTS_CHANGES[option].effect, migration } of changed) {
    const change = `${isOn(after) ? 'enables' : 'disables'} ${feature} (${path})`
    const reasons = dependents.flatMap(([dependent, found]) => {
      const failure = migration?.breaks[dependent]
      return found && failure ? [`${found}: ${failure}`] : []
    })
    if (migration && reasons.length > 0) {
      const hint = `follow ${migration.guide} first, or set ${path} to ${isOn(before)}`
      findings.push({ level: 'problem', what, text: `${change}, but ${reasons.join('; ')}`, hint })
    } else if (isOn(after)) findings.push({ level: 'ok', what, text: `${change}: ${effect}` })
  }
  return findings
}

function forwardingHeaderWarnings(before: ControllerSettings, after: ControllerSettings): readonly Finding[] {
  const sanitizes = ({ defaults }: ControllerSettings) => resolveDefaults(defaults).sanitizedForwardingHeaders
  const hasGateways = before.apiGateways.enabled || before.gateways.some(({ kind }) => kind === 'ingress-gateway')
  if (!hasGateways || sanitizes(before) || !sanitizes(after)) return []
  const text =
    "ingress and API gateways stop trusting X-Forwarded-* headers by default. Behind a load balancer that terminates TLS, applications would see the load balancer's address and the scheme http"
  const hint =
    'set the annotation hanse/trusted-proxies on such Gateways and IngressGateways first; see docs/reference/client-addresses.md'
  return [{ level: 'warning', what: DEFAULTS_CHECK, text, hint }]
}

const forwardsToPodIP = ({ injection, defaults }: ControllerSettings): boolean =>
  resolveWorkloadOptions({ ...injection, defaults }).flatNames.forwardToPodIP

function describeGenerationChange(before: ControllerSettings, after: ControllerSettings): readonly string[] {
  if (before.defaults === after.defaults) return []
  const lines = [`changes global.defaults from ${before.defaults || 'unset'} to ${after.defaults || 'unset'}`]
  const [old, next] = [resolveReleaseDefaults(before), resolveReleaseDefaults(after)]
  for (const option of changedOptions(old, next))
    if (!NOT_LISTED.has(option)) lines.push(describeChangedOption(option, next))
  const syncs = ({ catalogSync }: ControllerSettings) => catalogSync.toConsul || catalogSync.toK8S
  if (syncs(after) && !syncs(before))
    lines.push(
      'starts catalog sync (syncCatalog.enabled), which earlier defaults ignore; see docs/guides/catalog-sync.md',
    )
  if (after.clientAgents && !before.clientAgents)
    lines.push(
      'starts an agent on each node (client.enabled), which earlier defaults ignore; see docs/reference/node-agents.md',
    )
  const hasOtherResources = !isDeepStrictEqual(before.injection.sidecarResources, after.injection.sidecarResources)
  if (before.injection.enabled && hasOtherResources && next.largerSidecarCpuRequest && !old.largerSidecarCpuRequest)
    lines.push(DEFAULTS_CHANGES.largerSidecarCpuRequest.effect)
  if (next.acls && !old.acls && !after.acls.manage)
    lines.push('if your own server configuration enables ACLs, they deny by default unless it sets acl.default_policy')
  for (const { path, feature, option, isOn } of DEFAULTED_VALUES) {
    if (next[option] && !isOn(after)) lines.push(`your values keep ${feature} off (${path})`)
  }
  const optionsOf = ({ defaults }: ControllerSettings) => resolveWorkloadOptions({ ...after.injection, defaults })
  if (after.injection.enabled && optionsOf(after).readsPortNames && !optionsOf(before).readsPortNames)
    lines.push(
      'for recreated pods, a port name such as http or grpc sets the protocol; set appProtocol: tcp on such a port if it uses TLS',
    )
  const hasFlatPods = after.injection.enabled && resolveNaming(after.injection).hasFlatNames
  if (hasFlatPods && !isDeepStrictEqual(optionsOf(before).flatNames, optionsOf(after).flatNames))
    lines.push(
      'changes how pods with flat names are injected and reached; see docs/upgrading/flat-names.md#flat-names-with-defaults-03',
    )
  return lines
}
