/**
 * The fast path for a change of endpoints or address tables, whose responses wait for nothing. Pure.
 */

import type { ResourceKind } from '../resources/kinds.ts'
import { isAddressTable } from '../resources/outbound/table-chains.ts'
import { SEND_ORDER } from './response-composer.ts'
import type { InFlightResponse } from './subscription.ts'
import type { Subscriptions } from './subscriptions.ts'
import type { DeltaResponse, EncodedResource, EncodedResources } from './types.ts'
import { LARGE_RESPONSE_BYTES } from './update-holds.ts'

export const AFFECTED_BY_ENDPOINTS: readonly ResourceKind[] = ['clusters', 'endpoints', 'extensionConfigs']
const UNAFFECTED_BY_ENDPOINTS = SEND_ORDER.filter((kind) => !AFFECTED_BY_ENDPOINTS.includes(kind))

/**
 * A cluster's short timeouts depend on how many of its endpoints are healthy, so the two often change together.
 * Returns the names that then warm. Undefined if a cluster comes without its endpoints, or may have to wait.
 */
function warmingTogether(
  clusters: readonly EncodedResource[],
  endpoints: readonly EncodedResource[],
): InFlightResponse['fresh'] | undefined {
  const fresh = new Map<string, boolean>()
  let totalBytes = 0
  for (const { name, children, clusters: members, bytes } of clusters) {
    totalBytes += bytes.length
    if (totalBytes > LARGE_RESPONSE_BYTES || members.length > 0 || children.length !== 1) return undefined
    if (children[0] !== name || !endpoints.some((each) => each.name === name)) return undefined
    fresh.set(name, true)
  }
  return fresh
}

/**
 * Moves settled subscriptions from `before` to `resources`, and records the responses as sent.
 *
 * @param pending - the resources whose endpoints are pending, both before and now
 * @returns the responses to send; undefined if anything else differs, and nothing was changed
 */
export function sendEndpointChanges(
  subscriptions: Subscriptions,
  before: EncodedResources,
  resources: EncodedResources,
  pending: ReadonlySet<string>,
  nowMs: number,
): readonly DeltaResponse[] | undefined {
  const cds = subscriptions.get('clusters')
  const eds = subscriptions.get('endpoints')
  if (!cds || !eds) return undefined
  if (UNAFFECTED_BY_ENDPOINTS.some((kind) => resources[kind] !== before[kind])) return undefined
  const clusters = cds.replacementsIn(resources.clusters)
  const endpoints = eds.replacementsIn(resources.endpoints)
  if (!clusters || !endpoints || endpoints.some(({ name }) => pending.has(name))) return undefined
  // An empty result means that Envoy is current.
  if (endpoints.length === 0 && subscriptions.isInFlight(AFFECTED_BY_ENDPOINTS)) return undefined
  const fresh = warmingTogether(clusters, endpoints)
  const ecds = subscriptions.get('extensionConfigs')
  const hasTables = resources.extensionConfigs !== before.extensionConfigs
  const tables = hasTables ? ecds?.replacementsIn(resources.extensionConfigs) : []
  if (!fresh || !tables?.every(({ name }) => isAddressTable(name))) return undefined
  const responses: DeltaResponse[] = []
  const send = (kind: ResourceKind, changed: readonly EncodedResource[]) => {
    if (changed.length === 0) return undefined
    const response = subscriptions.response(kind, changed, [])
    responses.push(response)
    return { response, sentMs: nowMs, fresh }
  }
  cds.replace(resources.clusters, send('clusters', clusters))
  eds.replace(resources.endpoints, send('endpoints', endpoints))
  if (hasTables) ecds?.replace(resources.extensionConfigs, send('extensionConfigs', tables))
  return responses
}
