/**
 * /v1/federation/replication-token and /v1/federation/exposed: routes used after a credential rotation. They return
 * this datacenter's replication token, list the ACL objects that may be compromised, and apply the operator's decision
 * about those objects.
 */
import { DCSpecificRequest, ExposedObjects, ExposureDecision, ExposureRequest, ReplicationTokenBody } from '#codec'
import { decideExposedOperation, listExposedOperation, replicationTokenOperation } from '#federation'
import { decodeBody } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { call, type Route } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

const MAX_DECISION_BYTES = 1024

export function federationTokenRoutes({ endpoints }: RouteContext): Route[] {
  const replicationToken = call(async (request) => {
    const token = await endpoints.call(replicationTokenOperation, DCSpecificRequest.of(), request)
    return jsonResponse(ReplicationTokenBody.toJson(token), request.pretty)
  })
  const list = call(async (request) => {
    const args = DCSpecificRequest.of({ Datacenter: request.datacenter })
    return jsonResponse(
      ExposedObjects.toJson(await endpoints.call(listExposedOperation, args, request)),
      request.pretty,
    )
  })
  const decide = call(async (request) => {
    const names = { type: 'structs.ExposureDecision', path: '' }
    const decision = decodeBody(ExposureDecision, await request.body(MAX_DECISION_BYTES), names)
    const args = ExposureRequest.of({ ...decision, Datacenter: request.datacenter })
    return jsonResponse(
      ExposedObjects.toJson(await endpoints.call(decideExposedOperation, args, request)),
      request.pretty,
    )
  })
  return [
    { pattern: '/v1/federation/replication-token', methods: { GET: replicationToken }, rejectsParams: 'nothing' },
    { pattern: '/v1/federation/exposed', methods: { GET: list, PUT: decide }, rejectsParams: 'nothing' },
  ]
}
