/**
 * The preflight check of an upgrade from another version. A rolling upgrade is supported only from the previous release.
 */
import { errorMessageOf, HANSE_VERSION } from '#base'
import { compareVersions } from '#codec'
import {
  type ConfigMap,
  type ControllerSettings,
  type HelmValues,
  INIT_CONTAINER_NAME,
  type MeshPod,
  releaseRecordName,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { injectedPodsSummary } from '../cluster/dependents.ts'
import type { Finding } from '../cluster/finding.ts'
import { findRelease } from '../cluster/releases.ts'
import { versionOfImage } from './pinned-image.ts'

/** An installed release and its upgrade. */
export interface ReleaseUpgrade {
  readonly before: ControllerSettings
  readonly after: ControllerSettings
  /** The user-supplied values of the upgrade. */
  readonly values: HelmValues
  readonly tools: ClusterTools
  /** Lists the release's injected pods, once. */
  readonly listPods: () => Promise<readonly MeshPod[]>
}

/** A finding that the caller assigns to its check. */
export type UpgradeWarning = Omit<Finding, 'what'>

/** Describes what this version changes in a release of the previous one. */
export type UpgradeCheck = (upgrade: ReleaseUpgrade) => Promise<readonly UpgradeWarning[]>

export const CHANGES_CHECK = 'changes'
const PREVIOUS_RELEASE = '0.6.0'

const isUnsupported = (version: string | undefined): boolean =>
  version !== undefined && compareVersions(version, PREVIOUS_RELEASE) < 0

/** A pod shows its version only if the tag of its init container's image is one. */
const injectedVersionOf = ({ spec }: MeshPod): string | undefined =>
  versionOfImage(spec.initContainers?.find(({ name }) => name === INIT_CONTAINER_NAME)?.image ?? '')

async function checkInjectedPods({ before, tools, listPods }: ReleaseUpgrade): Promise<readonly UpgradeWarning[]> {
  const listOld = async () => (await listPods()).filter((pod) => isUnsupported(injectedVersionOf(pod)))
  const pods = await injectedPodsSummary(before, tools, listOld)
  if (pods === undefined) return []
  const text = `${pods.count} of a release before ${PREVIOUS_RELEASE}, which Hanse ${HANSE_VERSION} does not support: ${pods.names.join(', ')}`
  const hint = `restart these pods while the release runs ${PREVIOUS_RELEASE}, or else right after the upgrade`
  return [{ level: 'warning', text, hint }]
}

function refusal(version: string, { name }: ControllerSettings, { flags }: ClusterTools): Finding {
  const stop = ['kubectl', ...flags, 'delete', 'statefulset', `${name}-server`].join(' ')
  return {
    level: 'problem',
    what: 'upgrade',
    text: `cannot upgrade from Hanse ${version}: a rolling upgrade to ${HANSE_VERSION} is supported only from ${PREVIOUS_RELEASE}`,
    hint: `upgrade to ${PREVIOUS_RELEASE} first, with that version's command, and restart the pods. Or accept downtime: run "${stop}", which keeps the volumes, repeat the upgrade, and restart all pods with a proxy`,
  }
}

/**
 * Refuses a release that is too old while its servers exist, and warns of what the new version changes.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function checkInstalledVersion(
  upgrade: ReleaseUpgrade,
  upgradeCheck: UpgradeCheck | undefined,
): Promise<readonly Finding[]> {
  const { before, tools } = upgrade
  const recorded = (await tools.get<ConfigMap>(['configmap', releaseRecordName(before)]))?.data?.['version']
  if (recorded === HANSE_VERSION) return []
  const version =
    recorded ?? versionOfImage(before.injection.image) ?? (await findRelease(before.release, tools))?.app_version
  const isRefused = isUnsupported(version) && (await tools.get(['statefulset', `${before.name}-server`])) !== undefined
  const notChecked = (error: unknown): readonly UpgradeWarning[] => {
    tools.signal.throwIfAborted()
    return [{ level: 'warning', text: `could not determine which pods need a restart: ${errorMessageOf(error)}` }]
  }
  const warnings = [
    ...(await checkInjectedPods(upgrade).catch(notChecked)),
    ...(isRefused ? [] : ((await upgradeCheck?.(upgrade)) ?? [])),
  ].map((each) => ({ ...each, what: CHANGES_CHECK }))
  return version && isRefused ? [...warnings, refusal(version, before, tools)] : warnings
}
