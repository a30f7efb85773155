/**
 * The routes of the leases that Kubernetes controllers hold at their servers.
 */
import { isUnknownRpcMethod } from '#base'
import { ControllerGrant, type ControllerStatus, ControllersReply } from '#codec'
import { clientError } from './errors.ts'
import type { HttpClient, RequestOptions } from './http-client.ts'
import type { ApiResource } from './resources.ts'

const path = '/v1/internal/kubernetes-controllers'

/** Takes a `ControllerRenewal`. */
export const CONTROLLER_RENEWAL_RESOURCE: ApiResource<ControllerGrant> = { path, kind: ControllerGrant }

/** Whether a request failed because the agent or the servers' leader predates 0.5.0. */
export const lacksControllerLeases = (error: unknown): boolean =>
  clientError.is(error, 'API_STATUS') && (error.facts['statusCode'] === 404 || isUnknownRpcMethod(error.facts['body']))

/** Lists the controllers. @returns undefined if the servers predate 0.5.0 */
export async function readControllers(
  client: HttpClient,
  options: RequestOptions = {},
): Promise<readonly ControllerStatus[] | undefined> {
  try {
    return (await client.get({ path, kind: ControllersReply }, options)).Controllers ?? []
  } catch (error) {
    if (lacksControllerLeases(error)) return undefined
    throw error
  }
}
