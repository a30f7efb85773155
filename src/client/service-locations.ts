/**
 * Reads which datacenters have a service.
 */
import { ServiceLocation } from '#codec'
import type { HttpClient, RequestOptions } from './http-client.ts'
import { nonNullList } from './response-schemas.ts'

const RESOURCE = { path: '/v1/internal/service-locations', kind: nonNullList(ServiceLocation) }

/** Lists all services, or the one in the query parameter `service`. */
export const readServiceLocations = (
  client: Pick<HttpClient, 'get'>,
  options: RequestOptions = {},
): Promise<readonly ServiceLocation[]> => client.get(RESOURCE, options)
