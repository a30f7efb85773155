/**
 * Reads which datacenters have a service.
 */
import { isUnknownRpcMethod } from '#base'
import { ServiceLocation } from '#codec'
import { clientError } from './errors.ts'
import type { HttpClient, RequestOptions } from './http-client.ts'
import { nonNullList } from './response-schemas.ts'

const RESOURCE = { path: '/v1/internal/service-locations', kind: nonNullList(ServiceLocation) }

/** Lists all services, or the one in the query parameter `service`. @returns undefined if the servers predate 0.6.0 */
export async function readServiceLocations(
  client: Pick<HttpClient, 'get'>,
  options: RequestOptions = {},
): Promise<readonly ServiceLocation[] | undefined> {
  try {
    return await client.get(RESOURCE, options)
  } catch (error) {
    const { statusCode, body = '' } = clientError.is(error, 'API_STATUS') ? error.facts : {}
    if (statusCode === 404 || isUnknownRpcMethod(body)) return undefined
    throw error
  }
}
