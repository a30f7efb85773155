/**
 * Reports the PeeringAcceptors and PeeringDialers on which the controller cannot act. The servers report the peerings.
 */
import { PEERING_KINDS } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listCustomResources } from '../cluster/custom-resources.ts'
import type { Finding } from '../cluster/finding.ts'
import { syncProblemOf } from '../cluster/unsynced-resources.ts'

export async function checkPeeringResources(tools: ClusterTools): Promise<readonly Finding[]> {
  return (await listCustomResources(tools, PEERING_KINDS)).flatMap((object): readonly Finding[] => {
    const { kind, metadata, status } = object
    const text = syncProblemOf(object)
    if (text === undefined) return []
    const [synced] = status?.conditions ?? []
    const code = synced?.message ? 'RESOURCE_NOT_SYNCED' : 'RESOURCE_PENDING'
    const since = synced?.lastTransitionTime ?? metadata.creationTimestamp ?? ''
    return [{ level: 'problem', code, what: `${kind} ${metadata.namespace}/${metadata.name}`, text, since }]
  })
}
