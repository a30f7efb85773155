/**
 * Lists Gateway API objects with kubectl. Any of their CRDs may be missing.
 */
import { GATEWAY_API_GROUP, kubernetesError } from '#kubernetes'
import { type ClusterTools, KIND_NOT_SERVED } from './cluster-tools.ts'

/**
 * Lists the objects of all namespaces; undefined if the CRD is not installed.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function listGatewayApiObjects<T>(
  tools: Pick<ClusterTools, 'listTrimmed'>,
  plural: string,
  group: string = GATEWAY_API_GROUP,
): Promise<readonly T[] | undefined> {
  try {
    return await tools.listTrimmed<T>([`${plural}.${group}`, '--all-namespaces'], (object) => object)
  } catch (error) {
    if (kubernetesError.is(error, 'TOOL_FAILED') && KIND_NOT_SERVED.test(error.message)) return undefined
    throw error
  }
}
