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
import { getReplicationTokenOperation, listCompromisedCredentials, reviewCompromisedCredentials } from '#federation'
import { decodeJsonBody } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import { accessWriteHandler } from './access-writes.ts'
import type { RouteContext } from './read-route.ts'

const MAX_DECISION_BYTES = 1024

export function federationTokenRoutes(context: RouteContext): Route[] {
  const { endpoints } = context
  const replicationToken = uncachedHandler(async (request) => {
    const token = await endpoints.call(getReplicationTokenOperation, DCSpecificRequest.of(), request)
    return jsonResponse(ReplicationTokenBody.toJson(token), request.pretty)
  })
  const list = uncachedHandler(async (request) => {
    const args = DCSpecificRequest.of({ Datacenter: request.datacenter })
    return jsonResponse(
      CompromisedCredentials.toJson(await endpoints.call(listCompromisedCredentials, args, request)),
      request.pretty,
    )
  })
  const decide = accessWriteHandler(context, 'Decision', async (request, check) => {
    const names = { type: 'structs.ExposureDecision', path: '' }
    const body = await request.body(MAX_DECISION_BYTES)
    const decision = decodeJsonBody(CredentialCleanupBody, body, names)
    await check(body, CredentialCleanupBody)
    const args = CredentialCleanupRequest.of({ ...decision, Datacenter: request.datacenter })
    return jsonResponse(
      CompromisedCredentials.toJson(await endpoints.call(reviewCompromisedCredentials, args, request)),
      request.pretty,
    )
  })
  return [
    { pattern: '/v1/federation/replication-token', methods: { GET: replicationToken }, rejectsParams: 'nothing' },
    { pattern: '/v1/federation/exposed', methods: { GET: list, PUT: decide }, rejectsParams: 'nothing' },
  ]
}
