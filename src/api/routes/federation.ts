/**
 * /v1/status and the federation routes: federation states, federation status and `federation follow-primary`.
 */
import {
  CheckServiceNode,
  DCSpecificRequest,
  FederationState,
  FederationStateQuery,
  FollowedPrimary,
  FollowPrimaryBody,
  FollowPrimaryRequest,
  GatewayTrafficRequest,
  list,
  MergePlan,
  map,
  pointer,
} from '#codec'
import { federationState, followPrimary, mergePlan, status } from '#endpoints'
import type { AgentBackend } from '../agent-backend.ts'
import { apiError } from '../errors.ts'
import { lazyJsonContent, lazyJsonListContent, type ReadResponseContent } from '../http/read-plan.ts'
import { decodeJsonBody } from '../http/request.ts'
import { EMPTY_RESPONSE, jsonResponse } from '../http/response.ts'
import { type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import { recoveryTokenAwareCallOptions } from './agent-acl.ts'
import { federationTokenRoutes } from './federation-tokens.ts'
import { createReadHandler, type RouteContext, requireNameInPath } from './read-route.ts'

const UNKNOWN_DATACENTER: ReadResponseContent = { kind: 'bare', status: 404, meta: false }
/** Maximum size of a gateway's report. A tunnel agent's has up to 1 KiB for each of 1,024 datacenters. */
const MAX_TRAFFIC_BYTES = 1024 * 1024
/** Maximum size of a follow-primary request body, which has about 140 bytes per config entry. */
const MAX_FOLLOW_BYTES = 2 * 1024 * 1024
const gateways = map(list(CheckServiceNode))
const state = pointer(FederationState)

export function federationRoutes(context: RouteContext, agent: AgentBackend): Route[] {
  const methods = { GET: stateHandler(context) }
  return [
    { pattern: '/v1/status/leader', methods: { GET: leaderHandler(context) }, rejectsParams: 'nothing' },
    { pattern: '/v1/status/peers', methods: { GET: peersHandler(context) }, rejectsParams: 'nothing' },
    { pattern: '/v1/internal/ready', methods: { GET: readyHandler(context) }, rejectsParams: 'nothing' },
    { pattern: '/v1/internal/federation-states', methods: { GET: statesHandler(context) }, rejectsParams: 'nothing' },
    {
      pattern: '/v1/internal/federation-states/mesh-gateways',
      methods: { GET: gatewaysHandler(context) },
      rejectsParams: 'nothing',
    },
    { pattern: '/v1/internal/federation-state/', methods, rejectsParams: 'nothing' },
    {
      pattern: '/v1/internal/federation-primary',
      methods: { GET: mergePlanHandler(context), PUT: followHandler(context) },
      rejectsParams: 'nothing',
    },
    {
      pattern: '/v1/internal/federation-status',
      methods: {
        GET: uncachedHandler(async (request) =>
          jsonResponse(
            await agent.federationStatus(request.datacenter, recoveryTokenAwareCallOptions(context, request)),
            request.pretty,
          ),
        ),
      },
      rejectsParams: 'nothing',
    },
    ...federationTokenRoutes(context),
    { pattern: '/v1/internal/gateway-traffic', methods: { PUT: trafficHandler(agent) }, rejectsParams: 'nothing' },
  ]
}

/** Receives a mesh gateway's traffic report. */
function trafficHandler(agent: AgentBackend): RouteHandler {
  return uncachedHandler(async (request) => {
    const names = { type: 'structs.GatewayTrafficRequest', path: '' }
    const report = decodeJsonBody(GatewayTrafficRequest, await request.body(MAX_TRAFFIC_BYTES), names)
    await agent.gatewayTraffic(report, request)
    return EMPTY_RESPONSE
  })
}

/**
 * Handles `federation follow-primary`, which makes this datacenter replicate from the primary that has a given cluster
 * ID. A recovery token from this server's configuration or data directory is accepted, because its holder controls the
 * server. A recovery token set over HTTP is rejected, because setting one requires only `agent:write`.
 */
function followHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const ClusterID = request.query.get('cluster') ?? ''
    const Keep = request.query.has('keep')
    const body = await request.body(MAX_FOLLOW_BYTES)
    const { PrimaryToken, Approval } =
      body.length === 0
        ? FollowPrimaryBody.of()
        : decodeJsonBody(FollowPrimaryBody, body, { type: 'structs.FollowPrimaryBody', path: '' })
    const args = FollowPrimaryRequest.of({ Datacenter: request.datacenter, ClusterID, Keep, PrimaryToken, Approval })
    const followed = await context.endpoints.call(
      followPrimary,
      args,
      recoveryTokenAwareCallOptions(context, request, 'ofFiles'),
    )
    return jsonResponse(FollowedPrimary.toJson(followed), request.pretty)
  })
}

function mergePlanHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = DCSpecificRequest.of({ Datacenter: request.datacenter })
    const plan = await context.endpoints.call(
      mergePlan,
      args,
      recoveryTokenAwareCallOptions(context, request, 'ofFiles'),
    )
    return jsonResponse(MergePlan.toJson(plan), request.pretty)
  })
}

function leaderHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = DCSpecificRequest.of({ Datacenter: request.datacenter })
    const leader = await context.endpoints.call(status.leader, args, request)
    return jsonResponse(leader, request.pretty)
  })
}

/** Readiness probe: succeeds if this server knows a leader. Probes check only the status code. */
function readyHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const leader = await context.endpoints.call(status.leader, DCSpecificRequest.of(), request)
    if (leader === '') throw apiError('NOT_READY', {})
    return jsonResponse({ Leader: leader }, request.pretty)
  })
}

function peersHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = DCSpecificRequest.of({ Datacenter: request.datacenter })
    const peers = await context.endpoints.call(status.peers, args, request)
    return jsonResponse(peers ?? [], request.pretty)
  })
}

function statesHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    metaOnError: true,
    operation: federationState.list,
    format: 'federation-states',
    args: (_, target) => federationState.list.args.of(target),
    present: (reply) => lazyJsonListContent(() => reply.States, FederationState.toJson),
  })
}

function gatewaysHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    metaOnError: true,
    operation: federationState.listMeshGateways,
    format: 'federation-states mesh-gateways',
    args: (_, target) => DCSpecificRequest.of(target),
    present: (reply) => lazyJsonContent(() => gateways.toJson(reply.DatacenterNodes ?? {})),
  })
}

/**
 * Reads one federation state. As in Consul, the body includes the query metadata that other responses send in headers.
 */
function stateHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    metaOnError: true,
    operation: federationState.get,
    format: 'federation-state',
    // `Datacenter` selects which datacenter's federation state to read. `TargetDatacenter` is the datacenter that
    // serves the request.
    args: (request, target) =>
      FederationStateQuery.of({
        ...target,
        Datacenter: requireNameInPath(request, 'Missing datacenter name'),
        TargetDatacenter: target.Datacenter,
      }),
    present: (reply) => {
      if (reply.State === null) return UNKNOWN_DATACENTER
      return lazyJsonContent(() => ({
        State: state.toJson(reply.State),
        Index: reply.Index,
        LastContact: reply.LastContact,
        KnownLeader: reply.KnownLeader,
        ConsistencyLevel: reply.ConsistencyLevel,
        NotModified: reply.NotModified,
        Backend: reply.Backend,
        ResultsFilteredByACLs: reply.ResultsFilteredByACLs,
      }))
    },
  })
}
