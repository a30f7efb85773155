/**
 * Builds a pod from a workload's template, so that checks also cover workloads that are not running. No I/O.
 */
import { type KubeObject, type MeshPod, podTemplateOf, type Workload } from '#kubernetes'

/** Stands for the pods of a workload that has none now, such as a CronJob. */
export function templatePod(workload: Workload & KubeObject): MeshPod[] {
  const {
    kind = '',
    metadata: { name, namespace = '' },
  } = workload
  const template = podTemplateOf(workload)
  if (template === undefined) return []
  const ownerReferences = [{ kind, name, controller: true }]
  const claims = (workload.spec?.volumeClaimTemplates ?? []).map(({ metadata }) => ({
    name: metadata.name,
    persistentVolumeClaim: { claimName: `${metadata.name}-${name}-0` },
  }))
  const others = (template.spec.volumes ?? []).filter((volume) => !claims.some((claim) => claim.name === volume.name))
  return [
    {
      metadata: { ...template.metadata, name, namespace, uid: `${kind}/${name}`, ownerReferences },
      spec: claims.length > 0 ? { ...template.spec, volumes: [...claims, ...others] } : template.spec,
    },
  ]
}
