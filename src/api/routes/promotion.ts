/**
 * /v1/federation/promote: promotes a secondary datacenter to primary.
 */
import { PromoteDatacenterBody, PromoteDatacenterReply, PromoteDatacenterRequest } from '#codec'
import { decodeJsonBody } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

/** Maximum size of the request body, which contains a datacenter's name and two flags. */
const MAX_BODY_BYTES = 1024
const OPERATION = 'Federation.Promote'

export function primaryPromotionRoutes({ endpoints }: RouteContext): Route[] {
  const PUT = uncachedHandler(async (request) => {
    const bytes = await request.body(MAX_BODY_BYTES)
    const body = decodeJsonBody(PromoteDatacenterBody, bytes, { type: 'structs.PromoteBody', path: '' })
    // Look up the operation by name. It is defined in federation/, which registers it at runtime.
    const operation = [...endpoints.operations].find(({ name }) => name === OPERATION)
    if (operation === undefined || operation.access === 'read') throw new TypeError(`${OPERATION} is not registered`)
    // Pass `?dc=` as the candidate, so that the operation can detect a mismatch. The request is never forwarded, so
    // ignoring `?dc=dc3` would promote the local datacenter instead of dc3.
    const args = PromoteDatacenterRequest.of({ ...body, Candidate: body.Candidate || request.datacenter })
    const reply = (await endpoints.call(operation, args, request)) as PromoteDatacenterReply
    return jsonResponse(PromoteDatacenterReply.toJson(reply), request.pretty)
  })
  return [{ pattern: '/v1/federation/promote', methods: { PUT }, rejectsParams: 'nothing' }]
}
