/**
 * /v1/internal/proxies: the proxies of a datacenter and their states. Results are filtered by ACLs.
 */
import {
  AcknowledgementsReply,
  AcknowledgementsRequest,
  type DeniedCaller,
  ProxiesRequest,
  ProxyStatus,
  UnresponsiveServer,
} from '#codec'
import type { AgentBackend } from '../agent-backend.ts'
import { apiError } from '../errors.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'

export function proxyRoutes(agent: AgentBackend): Route[] {
  return [
    { pattern: '/v1/internal/proxies', methods: { GET: proxiesHandler(agent) } },
    { pattern: '/v1/internal/proxies/acknowledgements', methods: { GET: acknowledgementsHandler(agent) } },
  ]
}

/** Lists the proxies. `?service=` limits them to one service. */
function proxiesHandler(agent: AgentBackend): RouteHandler {
  return uncachedHandler(async (request) => {
    const { datacenter: Datacenter, query } = request
    const args = ProxiesRequest.of({
      Datacenter,
      Service: query.get('service') ?? '',
      OmitUpstreams: query.has('omit-upstreams'),
    })
    const { Proxies, Disconnected, Servers, Silent } = await agent.connectedProxies(args, request)
    const response = {
      Proxies: (Proxies ?? []).map(ProxyStatus.toJson),
      Disconnected: (Disconnected ?? []).map(ProxyStatus.toJson),
      Servers: Servers ?? [],
      Silent: (Silent ?? []).map(UnresponsiveServer.toJson),
    }
    return jsonResponse(response, request.pretty)
  })
}

/** Parses `DATACENTER/SERVICE`. The datacenter may be empty, and the service may have a slash. */
function parseDeniedCaller(text: string): DeniedCaller {
  const [Datacenter = '', ...name] = text.split('/')
  if (name.join('/') !== '') return { Datacenter: Datacenter.toLowerCase(), Name: name.join('/') }
  throw apiError('BAD_PARAMETER', { text: 'Parameter "denied" must be DATACENTER/SERVICE or /SERVICE' })
}

function acknowledgementsHandler(agent: AgentBackend): RouteHandler {
  return uncachedHandler(async (request) => {
    const { datacenter: Datacenter, query } = request
    const Index = Number(query.get('at') ?? 0)
    if (!Number.isSafeInteger(Index) || Index < 0)
      throw apiError('BAD_PARAMETER', { text: 'Parameter "at" must be the index of an earlier response' })
    const change = { Kind: query.get('kind') ?? '', Name: query.get('name') ?? '', Callers: query.getAll('caller') }
    const reply = await agent.proxyAcknowledgements(
      AcknowledgementsRequest.of({
        Datacenter,
        Index,
        ...change,
        Sources: query.getAll('source'),
        SourceDatacenter: query.get('source-datacenter') ?? '',
        IsLocal: query.has('local'),
        Denied: query.getAll('denied').map(parseDeniedCaller),
        IsBlock: query.has('block'),
      }),
      request,
    )
    return jsonResponse(AcknowledgementsReply.toJson(reply), request.pretty)
  })
}
