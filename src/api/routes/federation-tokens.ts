/**
 * /v1/federation/replication-token and /v1/federation/exposed: routes used after a credential rotation. They return
 * this datacenter's replication token, list the ACL objects that may be compromised, and apply the operator's decision
 * about those objects.
 */
import {
  CompromisedCredentials,
  CredentialCleanupBody,
  CredentialCleanupRequest,
  DCSpecificRequest,
  ReplicationTokenBody,
} from '#codec'
import {
  listExposedCredentialsOperation,
  replicationTokenOperation,
  reviewExposedCredentialsOperation,
} from '#federation'
import { decodeBody } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, requestHandler } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

const MAX_DECISION_BYTES = 1024

export function federationTokenRoutes({ endpoints }: RouteContext): Route[] {
  const replicationToken = requestHandler(async (request) => {
    const token = await endpoints.call(replicationTokenOperation, DCSpecificRequest.of(), request)
    return jsonResponse(ReplicationTokenBody.toJson(token), request.pretty)
  })
  const list = requestHandler(async (request) => {
    const args = DCSpecificRequest.of({ Datacenter: request.datacenter })
    return jsonResponse(
      CompromisedCredentials.toJson(await endpoints.call(listExposedCredentialsOperation, args, request)),
      request.pretty,
    )
  })
  const decide = requestHandler(async (request) => {
    const names = { type: 'structs.ExposureDecision', path: '' }
    const decision = decodeBody(CredentialCleanupBody, await request.body(MAX_DECISION_BYTES), names)
    const args = CredentialCleanupRequest.of({ ...decision, Datacenter: request.datacenter })
    return jsonResponse(
      CompromisedCredentials.toJson(await endpoints.call(reviewExposedCredentialsOperation, args, request)),
      request.pretty,
    )
  })
  return [
    { pattern: '/v1/federation/replication-token', methods: { GET: replicationToken }, rejectsParams: 'nothing' },
    { pattern: '/v1/federation/exposed', methods: { GET: list, PUT: decide }, rejectsParams: 'nothing' },
  ]
}
