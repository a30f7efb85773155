/**
 * /v1/federation/promote: makes a secondary the primary.
 */
import { PromoteBody, PromoteReply, PromoteRequest } from '#codec'
import { decodeBody } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { call, type Route } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

/** The body has a datacenter's name and two flags. */
const MAX_BODY_BYTES = 1024
const OPERATION = 'Federation.Promote'

export function promotionRoutes({ endpoints }: RouteContext): Route[] {
  const PUT = call(async (request) => {
    const bytes = await request.body(MAX_BODY_BYTES)
    const body = decodeBody(PromoteBody, bytes, { type: 'structs.PromoteBody', path: '' })
    // The federation owns this operation, and registers it with the endpoints.
    const operation = [...endpoints.operations].find(({ name }) => name === OPERATION)
    if (operation === undefined || operation.access === 'read') throw new TypeError(`${OPERATION} is not registered`)
    // The request is never forwarded, so `?dc=` could otherwise promote another datacenter than the client meant.
    const args = PromoteRequest.of({ ...body, Candidate: body.Candidate || request.datacenter })
    const reply = (await endpoints.call(operation, args, request)) as PromoteReply
    return jsonResponse(PromoteReply.toJson(reply), request.pretty)
  })
  return [{ pattern: '/v1/federation/promote', methods: { PUT }, rejectsParams: 'nothing' }]
}
