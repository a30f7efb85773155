/**
 * Decides how the secondary of `hanse k8s federate` joins. That determines the values that the command passes to Helm,
 * so it must be known before the chart is rendered.
 */
import { errorMessageOf, HanseError } from '#base'
import { type HelmValues, kubernetesError } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { findRelease, isConsulChart, isHanseChart, readHelmValues } from '../cluster/releases.ts'
import { findUnrepeatableValues, readUserValues } from '../helm/user-values.ts'
import { findUpgradeObstacle } from '../upgrade/installed-chart.ts'
import type { ClusterToFederate, FederateOptions, FederatePlan } from './federate-options.ts'
import {
  hasJoinedFederation,
  invitationSecretRef,
  loadsFederationSecret,
  outboundOnlyIn,
  usesExternalServers,
} from './federation-values.ts'

const CONFLICTING_VALUE =
  "-outbound-only contradicts global.federation.outboundOnly in the secondary's values\n  hint: remove one of them"
const NEEDS_INVITATION = 'an outbound-only secondary cannot use the federation secret\n  hint: pass -invite'

/** @throws CLUSTERS_UNFIT, SERVERS_EXTERNAL */
export async function planFederation(options: FederateOptions): Promise<FederatePlan> {
  await assertRepeatableValues([options.primary, options.secondary])
  const [inPrimary, inSecondary] = await readReleases(options.release, [options.primary, options.secondary])
  await assertOwnServers(options.primary, inPrimary)
  await assertOwnServers(options.secondary, inSecondary)
  if (inPrimary) await assertReplaceable(options.release, options.primary)
  if (inSecondary) await assertReplaceable(options.release, options.secondary)
  const read = ({ valuesFiles, set }: ClusterToFederate) => readUserValues(valuesFiles, set)
  const given = { primary: await read(options.primary), secondary: await read(options.secondary) }
  const outboundOnly = outboundOnlyIn(given.secondary) ?? options.outboundOnly ?? outboundOnlyIn(inSecondary)
  if (options.outboundOnly !== undefined && options.outboundOnly !== outboundOnly)
    throw kubernetesError('CLUSTERS_UNFIT', { problems: [CONFLICTING_VALUE] })
  // Only the flag converts a secondary, because an invited one can no longer publish its custom resources without a grant.
  const byDefault = !hasJoinedFederation(inSecondary) && !loadsFederationSecret(given.secondary)
  // A secondary that has joined by invitation never gets the federation secret.
  const invite = (options.invite ?? byDefault) || invitationSecretRef(inSecondary) !== undefined
  if (outboundOnly && !invite) throw kubernetesError('CLUSTERS_UNFIT', { problems: [NEEDS_INVITATION] })
  return {
    ...options,
    invite,
    converts: options.invite === true,
    outboundOnly,
    given,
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

/**
 * Returns each cluster's values, or undefined if it has no release. An unreadable release must not count as a new one,
 * which would get new switches and a new way of joining.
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
