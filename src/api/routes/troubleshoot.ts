/**
 * /v1/internal/troubleshoot: diagnoses a call between services or the failovers, and explains a service's routing.
 * Results are filtered by ACLs.
 */

import { FEDERATION_STATUS_RESOURCE, type FederationStatus } from '#client'
import type { CallOptions } from '#endpoints'
import {
  checkFailovers,
  diagnoseCall,
  diagnoseCallFromPeer,
  explainChain,
  gatherCallFacts,
  gatherChainFacts,
  parsePeerService,
  TroubleshootClient,
} from '#troubleshoot'
import type { AgentBackend } from '../agent-backend.ts'
import { apiError } from '../errors.ts'
import type { ApiRequest } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import { clusterParameter } from './cluster-parameter.ts'
import { type RouteContext, requireNameInPath } from './read-route.ts'

export function troubleshootRoutes(context: RouteContext, agent: AgentBackend): Route[] {
  return [
    { pattern: '/v1/internal/troubleshoot/call', methods: { GET: callHandler(context, agent) } },
    { pattern: '/v1/internal/troubleshoot/chain/', methods: { GET: chainHandler(context, agent) } },
    { pattern: '/v1/internal/troubleshoot/failover', methods: { GET: failoverHandler(context, agent) } },
  ]
}

/**
 * Diagnoses a call from `?source=` to `?destination=`, optionally in the datacenter `?target=` and on the
 * Service's `?port=`. `method`, `path` and
 * `header` describe an HTTP request. `cluster` names the source's Kubernetes cluster.
 */
function callHandler(context: RouteContext, agent: AgentBackend): RouteHandler {
  return uncachedHandler(async (request) => {
    const { query } = request
    const subject = {
      source: required(query, 'source'),
      destination: required(query, 'destination'),
      datacenter: request.datacenter || context.endpoints.datacenter,
      cluster: clusterParameter(request),
      target: query.get('target') ?? '',
      port: portIn(query.get('port') || '0'),
      request: {
        method: query.get('method') || 'GET',
        cluster: clusterParameter(request),
        target: query.get('path') || '/',
        headers: headersIn(query.getAll('header')),
      },
    }
    const client = await readerFor(context, agent, request)
    const ofPeer = parsePeerService(subject.source)
    const diagnosis = ofPeer
      ? await diagnoseCallFromPeer(subject, ofPeer, client, context.clock)
      : diagnoseCall(await gatherCallFacts(subject, client, context.clock))
    return jsonResponse(diagnosis, request.pretty)
  })
}

/** Explains a service's discovery chain as it applies to `?source=`. */
function chainHandler(context: RouteContext, agent: AgentBackend): RouteHandler {
  return uncachedHandler(async (request) => {
    const subject = {
      source: request.query.get('source') ?? '',
      destination: requireNameInPath(request, 'Missing service name'),
      datacenter: request.datacenter || context.endpoints.datacenter,
      cluster: clusterParameter(request),
      target: '',
    }
    return jsonResponse(
      explainChain(await gatherChainFacts(await readerFor(context, agent, request), subject)),
      request.pretty,
    )
  })
}

/** Checks every failover of a datacenter. */
function failoverHandler(context: RouteContext, agent: AgentBackend): RouteHandler {
  return uncachedHandler(async (request) => {
    const datacenter = request.datacenter || context.endpoints.datacenter
    const report = await checkFailovers(await readerFor(context, agent, request), datacenter, context.clock)
    return jsonResponse(report, request.pretty)
  })
}

/** Returns the value of a required query parameter. @throws BAD_PARAMETER */
function required(query: URLSearchParams, name: string): string {
  const value = query.get(name)
  if (!value) throw apiError('BAD_PARAMETER', { text: `Missing parameter "${name}"` })
  return value
}

/** @throws BAD_PARAMETER */
function portIn(text: string): number {
  if (/^\d{1,5}$/.test(text) && Number(text) <= 65_535) return Number(text)
  throw apiError('BAD_PARAMETER', { text: 'Invalid value for ?port: it must be a port number' })
}

/** Parses headers in "name: value" form. @throws BAD_PARAMETER */
function headersIn(texts: readonly string[]): ReadonlyMap<string, readonly string[]> {
  const pairs = texts.map((text) => {
    const [, name = '', value = ''] = /^([^:]+):[ \t]*(.*)$/s.exec(text) ?? []
    if (name === '') throw apiError('BAD_PARAMETER', { text: `Header ${JSON.stringify(text)} is not "name: value"` })
    return { name: name.toLowerCase(), value }
  })
  return new Map(
    [...Map.groupBy(pairs, ({ name }) => name)].map(([name, all]) => [name, all.map(({ value }) => value)]),
  )
}

function readerFor({ endpoints }: RouteContext, agent: AgentBackend, request: ApiRequest): Promise<TroubleshootClient> {
  return TroubleshootClient.for(endpoints, request, {
    proxies: (args, caller) => agent.connectedProxies(args, caller),
    federationStatus: (datacenter, caller) => statusOf(agent, datacenter, caller),
  })
}

async function statusOf(agent: AgentBackend, datacenter: string, caller: CallOptions): Promise<FederationStatus> {
  const status = await agent.federationStatus(datacenter, caller)
  return FEDERATION_STATUS_RESOURCE.kind.fromJson(status, '', { unknownKeys: 'skip' })
}
