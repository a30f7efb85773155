/**
 * Reads the mesh gateways' Service.
 */
import type { Service } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listObjectsIfAllowed } from '../cluster/mesh-pods.ts'

/** @throws TOOL_FAILED, TOOL_MISSING */
export async function readGatewayService(release: string, tools: ClusterTools): Promise<Service | undefined> {
  const selector = `app=consul,component=mesh-gateway,release=${release}`
  return (await listObjectsIfAllowed<Service>(tools, 'services', '--selector', selector))[0]
}

export const isLoadBalancerPending = ({ spec, status }: Service): boolean =>
  spec?.type === 'LoadBalancer' && !status?.loadBalancer?.ingress?.length
