/**
 * Decides which generation of defaults `hanse k8s federate` installs, and how the secondary joins. Both determine the
 * values that the command passes to Helm, so they must be known before the chart is rendered.
 */
import { errorMessageOf, HanseError, NEWEST_DEFAULTS, resolveDefaults } from '#base'
import { type HelmValues, kubernetesError } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { findRelease, isConsulChart, isHanseChart, readHelmValues } from '../cluster/releases.ts'
import { findUnrepeatableValues, readUserValues } from '../helm/user-values.ts'
import { findUpgradeObstacle } from '../upgrade/installed-chart.ts'
import type { ClusterToFederate, FederateOptions, FederatePlan } from './federate-options.ts'
import {
  generationIn,
  hasJoinedFederation,
  invitationSecretRef,
  outboundOnlyIn,
  usesExternalServers,
} from './federation-values.ts'

const CONFLICTING_VALUE =
  "-outbound-only contradicts global.federation.outboundOnly in the secondary's values\n  hint: remove one of them"
const NEEDS_INVITATION = 'an outbound-only secondary cannot use the federation secret\n  hint: pass -invite'

/** @throws CLUSTERS_UNFIT, DEFAULTS_UNKNOWN, SERVERS_EXTERNAL */
export async function planFederation(options: FederateOptions): Promise<FederatePlan> {
  await assertRepeatableValues([options.primary, options.secondary])
  const [inPrimary, inSecondary] = await readReleases(options.release, [options.primary, options.secondary])
  await assertOwnServers(options.primary, inPrimary)
  await assertOwnServers(options.secondary, inSecondary)
  if (inPrimary) await assertReplaceable(options.release, options.primary)
  if (inSecondary) await assertReplaceable(options.release, options.secondary)
  const primary = (await findGeneration(options.primary, options.defaults, inPrimary)) ?? ''
  const inherited = inSecondary === undefined ? primary : ''
  const secondary = (await findGeneration(options.secondary, options.defaults, inSecondary)) ?? inherited
  const defaults = [resolveDefaults(primary), resolveDefaults(secondary)]
  const given = await readUserValues(options.secondary.valuesFiles, options.secondary.set)
  const outboundOnly = outboundOnlyIn(given) ?? options.outboundOnly ?? outboundOnlyIn(inSecondary)
  if (options.outboundOnly !== undefined && options.outboundOnly !== outboundOnly)
    throw kubernetesError('CLUSTERS_UNFIT', { problems: [CONFLICTING_VALUE] })
  // Only the flag converts a secondary, because an invited one can no longer sync its custom resources without a grant.
  const byDefault =
    (outboundOnly || defaults.some(({ invitations }) => invitations)) && !hasJoinedFederation(inSecondary)
  // A secondary that has joined by invitation never gets the federation secret.
  const invite = (options.invite ?? byDefault) || invitationSecretRef(inSecondary) !== undefined
  if (outboundOnly && !invite) throw kubernetesError('CLUSTERS_UNFIT', { problems: [NEEDS_INVITATION] })
  return {
    ...options,
    invite,
    outboundOnly,
    generations: { primary, secondary },
    present: { primary: inPrimary, secondary: inSecondary },
  }
}

/** @throws CLUSTERS_UNFIT */
export async function assertRepeatableValues(
  clusters: readonly Pick<ClusterToFederate, 'valuesFiles'>[],
): Promise<void> {
  const found = await findUnrepeatableValues(clusters.flatMap(({ valuesFiles }) => valuesFiles))
  if (found) throw kubernetesError('CLUSTERS_UNFIT', { problems: [`${found.reason}\n  hint: ${found.advice}`] })
}

/**
 * Helm would downgrade a later version, and replace Consul's servers with new ones that lack their data. A chart with
 * another name may be the user's copy of Hanse's.
 * @throws CLUSTERS_UNFIT
 */
async function assertReplaceable(release: string, { tools, listed: known }: ClusterToFederate): Promise<void> {
  const listed = known ?? (await findRelease(release, tools))
  if (listed === undefined || listed.status === 'uninstalled') return
  const obstacle = (isConsulChart(listed) || isHanseChart(listed)) && findUpgradeObstacle(listed)
  if (!obstacle) return
  const problem = `${tools.name}: release "${release}" ${obstacle.reason}\n  hint: ${obstacle.advice}`
  throw kubernetesError('CLUSTERS_UNFIT', { problems: [problem] })
}

/** @throws SERVERS_EXTERNAL */
export async function assertOwnServers(
  { tools, valuesFiles, set }: ClusterToFederate,
  present: HelmValues | undefined,
  action = 'federate',
): Promise<void> {
  if (![present, await readUserValues(valuesFiles, set)].some(usesExternalServers)) return
  const instead =
    'run "hanse federation invite DATACENTER" on a server of the primary, and follow docs/guides/federate.md'
  throw kubernetesError('SERVERS_EXTERNAL', { action, cluster: tools.name, instead })
}

/** Returns a warning if the plan installs a new release for which nobody has chosen a generation. */
export function missingDefaultsWarning(plan: FederatePlan): string | undefined {
  const { generations, present } = plan
  const fresh = (['primary', 'secondary'] as const).filter((role) => present[role] === undefined)
  const names = fresh.filter((role) => generations[role] === '').map((role) => `"${plan[role].datacenter}"`)
  if (names.length === 0) return undefined
  // The flag applies to both clusters, so it would also change a release that is running.
  const advice =
    fresh.length === 2
      ? `Use "hanse k8s install", which selects the recommended ones, or pass -defaults ${NEWEST_DEFAULTS};`
      : `To move the federation to the recommended ${NEWEST_DEFAULTS},`
  return `Warning: without -defaults, ${names.join(' and ')} will get the oldest defaults, in which namespaces, invitations, high availability and metrics are off unless you turn them on. Raising them later can need a migration. ${advice} see docs/upgrading/generations.md`
}

/**
 * Returns each cluster's values, or undefined if it has no release. An unreadable release must not count as a new one,
 * which would inherit a generation and a way of joining.
 * @throws CLUSTERS_UNFIT
 */
export async function readReleases(release: string, clusters: readonly { readonly tools: ClusterTools }[]) {
  const problems: string[] = []
  const read = (tools: ClusterTools) =>
    readHelmValues(release, tools).catch((error: unknown) => {
      tools.signal.throwIfAborted()
      const hint = error instanceof HanseError && error.hint ? `\n  hint: ${error.hint}` : ''
      problems.push(`${tools.name}: values of release "${release}": ${errorMessageOf(error)}${hint}`)
      return undefined
    })
  const values: (HelmValues | undefined)[] = []
  for (const { tools } of clusters) values.push(await read(tools))
  if (problems.length > 0) throw kubernetesError('CLUSTERS_UNFIT', { problems })
  return values
}

/**
 * Applies Helm's precedence: the release's values, the flag, the values files, and `-set`.
 * @returns undefined if none of them has a generation
 */
export async function findGeneration(
  { valuesFiles, set, initialValues }: ClusterToFederate,
  flag: string | undefined,
  present: HelmValues | undefined,
): Promise<string | undefined> {
  return generationIn(await readUserValues(valuesFiles, set)) ?? flag ?? generationIn(present ?? initialValues)
}
