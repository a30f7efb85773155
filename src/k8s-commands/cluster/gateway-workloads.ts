/**
 * Finds the Deployments and pods of a release's gateways, of every kind.
 */
import type { KubeObject } from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { ALL_NAMESPACES_ARGS, isForbidden, listObjects } from './mesh-pods.ts'

const GATEWAY_COMPONENTS = ['mesh-gateway', 'ingress-gateway', 'terminating-gateway', 'api-gateway']

export const componentOf = ({ metadata }: KubeObject): string => metadata.labels?.['component'] ?? ''

/** @throws TOOL_FAILED, TOOL_MISSING */
export async function listGatewayObjects<T extends KubeObject>(
  resource: 'deployments' | 'pods',
  release: string,
  tools: ClusterTools,
): Promise<readonly T[]> {
  const args = [resource, '--selector', `app=consul,release=${release},component in (${GATEWAY_COMPONENTS})`]
  const objects = await listObjects<T>(tools, ...args, ...ALL_NAMESPACES_ARGS).catch((error: unknown) => {
    if (!isForbidden(error)) throw error
    return listObjects<T>(tools, ...args)
  })
  // An API gateway can run in any namespace, and another namespace's release may have the same name.
  return objects.filter((object) => JSON.stringify(object).includes(`-server.${tools.namespace}.svc`))
}
