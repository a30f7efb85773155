/**
 * Lists the workloads whose next pods will call under another name, although the release keeps its naming mode.
 */
import {
  findRenamedWorkloads,
  listObjectsIfAllowed,
  predictIdentities,
  type ReleaseUpgrade,
  templatePod,
  type UpgradeWarning,
} from '#k8s-commands'
import {
  ANNOTATION_PREFIX,
  IDENTITY_FROM_OWNER,
  isSelectedForInjection,
  type KubeObject,
  namespacedNameOf,
  recordsIdentity,
  wouldInjectIfNamespaceLabeled,
} from '#kubernetes'

const FROM_OWNER = `${ANNOTATION_PREFIX}${IDENTITY_FROM_OWNER}`

/** Examines Jobs instead of pods, because most Jobs have finished at the time of an upgrade. */
async function findRenamedJobs(upgrade: ReleaseUpgrade): Promise<readonly UpgradeWarning[]> {
  const { after, tools } = upgrade
  const [{ jobs, skipped, identityOf }, namespaces] = await Promise.all([
    predictIdentities(upgrade),
    listObjectsIfAllowed<KubeObject>(tools, 'namespaces'),
  ])
  const labels = new Map(namespaces.map(({ metadata }) => [metadata.name, metadata.labels]))
  const context = {
    settings: after.injection,
    releaseNamespace: after.namespace,
    labelsOf: (name: string) => labels.get(name) ?? {},
  }
  const renamed = jobs.flatMap(templatePod).flatMap((pod) => {
    const { namespace = '' } = pod.metadata
    // The first test skips a pod with an invalid annotation, for which the second would throw.
    if (!wouldInjectIfNamespaceLabeled(pod, namespace, context) || !isSelectedForInjection(pod, namespace, context))
      return []
    const annotations = { [FROM_OWNER]: 'false', ...pod.metadata.annotations }
    const [old, next] = [identityOf({ ...pod, metadata: { ...pod.metadata, annotations } }), identityOf(pod)]
    return old === next ? [] : `new pods of Job ${namespacedNameOf(pod)} will call as "${next}" instead of "${old}"`
  })
  const hint = `add the new name to every allow and deny of the old name first, or set the pod annotation ${FROM_OWNER} to "false"`
  return [...skipped, ...renamed.sort().map((text): UpgradeWarning => ({ level: 'warning', text, hint }))]
}

/** @param hadFixedIdentities - whether the installed release recorded identities, so that only those of Jobs change */
export async function identityWarnings(
  upgrade: ReleaseUpgrade,
  hadFixedIdentities: boolean,
): Promise<readonly UpgradeWarning[]> {
  // Preflight itself checks a change of the naming mode.
  if (![upgrade.before, upgrade.after].every(({ injection }) => injection.enabled && recordsIdentity(injection)))
    return []
  return await (hadFixedIdentities ? findRenamedJobs : findRenamedWorkloads)(upgrade)
}
