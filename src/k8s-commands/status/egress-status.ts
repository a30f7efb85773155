/**
 * The part of `hanse k8s status` that lists the namespaces with an egress label. The controller's Events report a label
 * that the servers have rejected.
 */
import { type ControllerSettings, egressModeOf, findEgressLabelProblem, type KubeObject } from '#kubernetes'
import { EGRESS_LABEL } from '#mesh'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { listObjectsIfAllowed } from '../cluster/mesh-pods.ts'

/** Lists the namespaces of each egress mode, and warns of the labels that do not do what they say. */
export async function checkEgressLabels(
  { injection }: ControllerSettings,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const namespaces = await listObjectsIfAllowed<KubeObject>(tools, 'namespaces', '--selector', EGRESS_LABEL)
  const modes = ['audit', 'enforce'].flatMap((mode): Finding[] => {
    const names = namespaces
      .filter((each) => egressModeOf(each, injection) === mode)
      .map(({ metadata }) => metadata.name)
    return names.length === 0 ? [] : [{ level: 'ok', what: `egress label ${mode}`, text: names.join(', ') }]
  })
  const invalid = namespaces.flatMap((each): Finding[] => {
    const text = findEgressLabelProblem(each, injection)
    const what = `namespace ${each.metadata.name}`
    return text === undefined ? [] : [{ level: 'warning', what, text, hint: 'correct or remove the label' }]
  })
  return [...modes, ...invalid]
}
