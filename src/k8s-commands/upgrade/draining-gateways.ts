/**
 * Reports the gateway pods that outlast `hanse k8s upgrade`. A rollout is complete while its old pods still terminate.
 */
import { errorMessageOf } from '#base'
import type { KubeObject } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listGatewayObjects } from '../cluster/gateway-workloads.ts'

/** Returns a line for each terminating gateway pod. A failed query is a line too, because the upgrade has succeeded. */
export async function describeDrainingGateways(release: string, tools: ClusterTools): Promise<readonly string[]> {
  try {
    const pods = await listGatewayObjects<KubeObject>('pods', release, tools)
    // The deletion timestamp is the end of the grace period.
    return pods.flatMap(({ metadata: { name, namespace, deletionTimestamp } }) =>
      deletionTimestamp === undefined
        ? []
        : `Gateway pod ${namespace}/${name} is still draining. Its remaining connections are cut by ${deletionTimestamp}`,
    )
  } catch (error) {
    tools.signal.throwIfAborted()
    return [`Could not determine which gateways are still draining: ${errorMessageOf(error)}`]
  }
}
