/**
 * /v1/agent: agent information, members, join and leave, reload, metrics and log streaming.
 */
import { formatPrometheusMetrics, metricsJson, parseLogLevel } from '#base'
import { compileFilter } from '#codec'
import type { AgentBackend, AgentMember } from '../agent-backend.ts'
import { apiError } from '../errors.ts'
import { type ApiRequest, hasQueryFlag } from '../http/request.ts'
import {
  type ApiResponse,
  COMMON_RESPONSE_HEADERS,
  EMPTY_RESPONSE,
  errorResponse,
  jsonResponse,
  NO_BODY,
} from '../http/response.ts'
import {
  MAX_STREAM_BACKLOG_BYTES,
  type Route,
  type RouteHandler,
  type StreamHandler,
  type StreamingResponse,
  type UncachedHandler,
  uncachedHandler,
} from '../http/route.ts'
import {
  type AclCheck,
  aclFilteredHeaders,
  agentAclChecks,
  resolveRequestPermissions,
  withAclCheck,
  withConsistentAclCheck,
} from './agent-acl.ts'
import { memberFilterFields } from './agent-json.ts'
import { agentServiceRoutes } from './agent-services.ts'
import { formatProcessMetrics } from './process-metrics.ts'
import type { RouteContext } from './read-route.ts'

const METRICS_INTERVAL_MS = 10_000

export function agentRoutes(context: RouteContext, agent: AgentBackend): Route[] {
  const startedMs = context.clock.nowMs()
  const snapshot = () => metricsJson(agent.metrics, context.clock.wallMs(), context.clock.nowMs() - startedMs)
  const needs = agentAclChecks(agent)
  const guard = (need: AclCheck, handler: RouteHandler) => withAclCheck(context, need, handler)
  const self: Route[] = [
    {
      pattern: '/v1/agent/self',
      methods: {
        GET: guard(
          needs.agentRead,
          get(() => agent.self()),
        ),
      },
      rejectsParams: 'nothing',
    },
    {
      pattern: '/v1/agent/version',
      methods: {
        GET: guard(
          needs.agentRead,
          get(() => agent.version()),
        ),
      },
      rejectsParams: 'nothing',
    },
    {
      pattern: '/v1/agent/host',
      methods: {
        GET: guard(
          needs.operatorRead,
          get(() => agent.host()),
        ),
      },
      rejectsParams: 'nothing',
    },
    {
      pattern: '/v1/agent/metrics',
      methods: { GET: guard(needs.agentRead, metricsHandler(context, agent, snapshot)) },
      rejectsParams: 'nothing',
    },
    {
      pattern: '/v1/agent/metrics/stream',
      methods: { GET: guard(needs.agentRead, metricsStreamHandler(context, snapshot)) },
      rejectsParams: 'nothing',
    },
    {
      pattern: '/v1/agent/monitor',
      methods: { GET: guard(needs.agentRead, monitorHandler(agent)) },
      rejectsParams: 'nothing',
    },
    { pattern: '/v1/agent/members', methods: { GET: membersHandler(context, agent) }, rejectsParams: 'partition' },
    {
      pattern: '/v1/agent/join/',
      methods: {
        PUT: withConsistentAclCheck(
          context,
          needs.agentWrite,
          put((request) => agent.join(request.rest, { wan: isWan(request) })),
        ),
      },
    },
    {
      pattern: '/v1/agent/leave',
      methods: {
        PUT: withConsistentAclCheck(
          context,
          needs.agentWrite,
          put(() => agent.leave()),
        ),
      },
    },
    {
      pattern: '/v1/agent/force-leave/',
      methods: {
        PUT: withConsistentAclCheck(
          context,
          needs.operatorWrite,
          put((request) => forceLeave(agent, request)),
        ),
      },
    },
    {
      pattern: '/v1/agent/reload',
      methods: {
        PUT: withConsistentAclCheck(
          context,
          needs.agentWrite,
          put(() => agent.reload()),
        ),
      },
    },
  ]
  return [...self, ...agentServiceRoutes(context, agent)]
}

function get(value: () => unknown): RouteHandler {
  return uncachedHandler(async (request) => jsonResponse(await value(), request.pretty))
}

function put(run: (request: ApiRequest) => Promise<void>): UncachedHandler {
  return uncachedHandler(async (request) => {
    await run(request)
    return EMPTY_RESPONSE
  })
}

function isWan(request: ApiRequest): boolean {
  return (request.query.get('wan') ?? '') !== ''
}

function forceLeave(agent: AgentBackend, request: ApiRequest): Promise<void> {
  return agent.forceLeave(request.rest, {
    prune: hasQueryFlag(request.query, 'prune'),
    wan: hasQueryFlag(request.query, 'wan'),
  })
}

const ALL_SEGMENTS = '_all'

function membersHandler(context: RouteContext, agent: AgentBackend): RouteHandler {
  return uncachedHandler(async (request) => {
    const segment = request.query.get('segment') ?? ''
    if (segment !== '' && segment !== ALL_SEGMENTS) throw apiError('SEGMENTS_UNSUPPORTED', {})
    const wanted = compileFilter(request.query.get('filter') ?? '', memberFilterFields)
    const permissions = await resolveRequestPermissions(context, request)
    const all = agent.members({ wan: isWan(request) })
    // A WAN member is named `<node>.<datacenter>`, so strip the suffix to get the node name.
    const nodeOf = (member: AgentMember) => (isWan(request) ? member.Name.replace(/\.[^.]*$/, '') : member.Name)
    const seen = all.filter((member) => permissions.allows.nodeRead(nodeOf(member)))
    return jsonResponse(seen.filter(wanted), request.pretty, aclFilteredHeaders(permissions, all.length, seen.length))
  })
}

function metricsHandler(context: RouteContext, agent: AgentBackend, snapshot: () => unknown): RouteHandler {
  return uncachedHandler(async (request) => {
    if (!isForPrometheus(request)) return jsonResponse(snapshot(), request.pretty)
    if (agent.prometheusRetentionMs <= 0) return PROMETHEUS_OFF
    // Filter the traffic metrics by the token's permissions. Their labels contain service names, and `agent:read` alone
    // does not grant access to service names.
    const { allows } = await resolveRequestPermissions(context, request)
    const ofProcess = await formatProcessMetrics()
    return prometheusResponse(formatPrometheusMetrics(agent.metrics) + ofProcess + agent.trafficMetrics(allows))
  })
}

/**
 * Returns whether the client wants the Prometheus format. The Accept header that Prometheus sends is enough, so a
 * scrape configuration does not need `?format=prometheus`.
 */
function isForPrometheus(request: ApiRequest): boolean {
  if (request.query.get('format') === 'prometheus') return true
  return request.header('accept')?.includes('application/openmetrics-text') === true
}

const PROMETHEUS_OFF: ApiResponse = {
  status: 200,
  headers: [
    ...COMMON_RESPONSE_HEADERS,
    'Content-Type',
    'application/json',
    'X-Consul-Reason',
    'Prometheus is not enabled since its retention time is not positive',
  ],
  body: NO_BODY,
}

function prometheusResponse(text: string): ApiResponse {
  const headers = [...COMMON_RESPONSE_HEADERS, 'Content-Type', 'text/plain; version=0.0.4; charset=utf-8']
  return { status: 200, headers, body: Buffer.from(text) }
}

/** Starts a streaming response. */
function open(response: StreamingResponse, contentType: string): void {
  response.writeHead(200, [...COMMON_RESPONSE_HEADERS, 'Content-Type', contentType])
  response.flushHeaders()
}

function metricsStreamHandler(context: RouteContext, snapshot: () => unknown): StreamHandler {
  return {
    kind: 'stream',
    run: (_, response) => {
      const write = () => {
        if (response.writableLength < MAX_STREAM_BACKLOG_BYTES) response.write(`${JSON.stringify(snapshot())}\n`)
      }
      open(response, 'application/json')
      write()
      const timer = context.clock.every(METRICS_INTERVAL_MS, write)
      response.once('close', () => timer.cancel())
    },
  }
}

function monitorHandler(agent: AgentBackend): StreamHandler {
  return {
    kind: 'stream',
    run: ({ query }, response) => {
      const text = query.get('loglevel') || 'info'
      const level = parseLogLevel(text)
      if (level === undefined) {
        const { status, headers, body } = errorResponse(
          apiError('BAD_PARAMETER', { text: `Unknown log level: ${text}` }),
        )
        response.writeHead(status, [...headers, 'Content-Length', String(body.length)]).end(body)
        return
      }
      open(response, 'text/plain; charset=utf-8')
      const stop = agent.monitor({
        level,
        json: hasQueryFlag(query, 'logjson'),
        write: (line) => {
          if (response.writableLength < MAX_STREAM_BACKLOG_BYTES) response.write(`${line}\n`)
        },
      })
      response.once('close', stop)
    },
  }
}
