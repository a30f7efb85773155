/**
 * Routes for joining a federation by invitation. Another route exports the server TLS CA, which is part of the
 * federation secret.
 */

import {
  DCSpecificRequest,
  DeclaredInvitations,
  DeclareMemberBody,
  DeclareMemberReply,
  DeclareMemberRequest,
  FederationInviteBody,
  FederationInviteReply,
  FederationInviteRequest,
  FederationJoinBody,
  FederationJoinReply,
  FederationJoinRequest,
  GrantConfigWriteBody,
  GrantConfigWriteRequest,
  type Kind,
  ServerCAExport,
  ServerCARequest,
} from '#codec'
import { type ApiRequest, decodeJsonBody } from '../http/request.ts'
import { EMPTY_RESPONSE, jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import { accessWriteHandler, type CheckBody } from './access-writes.ts'
import { recoveryTokenAwareCallOptions } from './agent-acl.ts'
import { federationOperation } from './federation-operations.ts'
import type { RouteContext } from './read-route.ts'

/**
 * Maximum request body size. Large enough for an invitation, or for a request to the grant route with the longest
 * allowed lists of name prefixes.
 */
const MAX_BODY_BYTES = 64 * 1024

async function bodyOf<T>(kind: Kind<T>, name: string, request: ApiRequest, check?: CheckBody): Promise<T> {
  const body = await request.body(MAX_BODY_BYTES)
  const value = decodeJsonBody(kind, body, { type: `structs.${name}`, path: '' })
  await check?.(body, kind)
  return value
}

export function federationInvitationRoutes(context: RouteContext): Route[] {
  const { endpoints } = context
  const run = (name: string, args: object, request: ApiRequest) => {
    const operation = federationOperation(endpoints, name)
    // An outdated datacenter may know none of the operator's current tokens.
    const options = name === 'Federation.Join' ? recoveryTokenAwareCallOptions(context, request, 'ofFiles') : request
    return endpoints.call(operation, args, options)
  }
  const respond = async <R>(reply: Kind<R>, name: string, args: object, request: ApiRequest) =>
    jsonResponse(reply.toJson((await run(name, args, request)) as R), request.pretty)

  const invite = accessWriteHandler(context, 'Invitation', async (request, check) => {
    const { Datacenter: Member, ...rest } = await bodyOf(FederationInviteBody, 'InviteBody', request, check)
    return await respond(
      FederationInviteReply,
      'Federation.Invite',
      FederationInviteRequest.of({ Member, ...rest }),
      request,
    )
  })
  const join = uncachedHandler(async (request) => {
    const { Invitation: SecretInvitation } = await bodyOf(FederationJoinBody, 'JoinBody', request)
    return await respond(
      FederationJoinReply,
      'Federation.Join',
      FederationJoinRequest.of({ SecretInvitation }),
      request,
    )
  })
  const grant = accessWriteHandler(context, 'Grant', async (request, check) => {
    const { Datacenter: Member, ...rest } = await bodyOf(GrantConfigWriteBody, 'GrantBody', request, check)
    await run('Federation.Grant', GrantConfigWriteRequest.of({ Member, ...rest }), request)
    return EMPTY_RESPONSE
  })
  const declare = accessWriteHandler(context, 'Member', async (request, check) => {
    const { Datacenter: Member, ...rest } = await bodyOf(DeclareMemberBody, 'DeclareBody', request, check)
    return await respond(
      DeclareMemberReply,
      'Federation.Declare',
      DeclareMemberRequest.of({ Member, ...rest }),
      request,
    )
  })
  const declared = uncachedHandler((request) =>
    respond(DeclaredInvitations, 'Federation.DeclaredInvitations', DCSpecificRequest.of(), request),
  )
  const serverCa = uncachedHandler((request) =>
    respond(ServerCAExport, 'Federation.ExportServerCA', ServerCARequest.of(), request),
  )
  return [
    { pattern: '/v1/federation/invitation', methods: { PUT: invite }, rejectsParams: 'nothing' },
    { pattern: '/v1/federation/join', methods: { PUT: join }, rejectsParams: 'nothing' },
    { pattern: '/v1/federation/grant', methods: { PUT: grant }, rejectsParams: 'nothing' },
    { pattern: '/v1/internal/declared-members', methods: { GET: declared, PUT: declare }, rejectsParams: 'nothing' },
    { pattern: '/v1/federation/server-ca', methods: { GET: serverCa }, rejectsParams: 'nothing' },
  ]
}
