/**
 * /v1/agent/services, /v1/agent/checks, registrations, maintenance, TTL updates, and health by service name or ID.
 */

import {
  AgentCheckDefinition,
  AgentServiceDefinition,
  compileFilter,
  type FilterFields,
  HealthCheck,
  type NodeService,
  normalizeDefinitionKeys,
  string,
  struct,
} from '#codec'
import {
  type AclPermissions,
  authorizeRegistration,
  authorizeVirtualAddresses,
  healthCheckFilterFields,
} from '#endpoints'
import type { AgentBackend, AuthorizeRegistration, CheckStatus } from '../agent-backend.ts'
import { validateCheckDefinition, validateServiceDefinition } from '../definition-rules.ts'
import { apiError } from '../errors.ts'
import { sanitizeHeaderValue } from '../http/header-text.ts'
import { encodeJsonBytes } from '../http/json-bytes.ts'
import { type ApiRequest, decodeJsonBody, hasQueryFlag, MAX_JSON_BODY_BYTES, parseBool } from '../http/request.ts'
import { type ApiResponse, COMMON_RESPONSE_HEADERS, EMPTY_RESPONSE, jsonResponse } from '../http/response.ts'
import { type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import { rejectInvalidProxies, validateServiceChange } from '../registration-problems.ts'
import { accessWriteHandler } from './access-writes.ts'
import {
  type AclCheck,
  aclFilteredHeaders,
  agentAclChecks,
  resolveRequestPermissions,
  withAclCheck,
  withBlockingQueryAclCheck,
} from './agent-acl.ts'
import { setAuditTarget } from './agent-audit.ts'
import { agentServiceFilterFields, agentServiceJson, healthCheckJson } from './agent-json.ts'
import { createAgentListHandler } from './agent-list.ts'
import { waitForServiceHashChange } from './agent-service-wait.ts'
import type { RouteContext } from './read-route.ts'

export function agentServiceRoutes(context: RouteContext, agent: AgentBackend): Route[] {
  const needs = agentAclChecks(agent)
  const guard = (need: AclCheck, handler: RouteHandler) => withAclCheck(context, need, handler)
  return [
    { pattern: '/v1/agent/services', methods: { GET: servicesHandler(context, agent) } },
    {
      pattern: '/v1/agent/service/',
      methods: {
        GET: withBlockingQueryAclCheck(
          context,
          needs.serviceConfigRead,
          uncachedHandler((request) => waitForServiceHashChange(context, agent, request)),
        ),
      },
    },
    { pattern: '/v1/agent/service/register', methods: { PUT: registerServiceHandler(context, agent) } },
    {
      pattern: '/v1/agent/service/deregister/',
      methods: {
        PUT: guard(
          needs.serviceWrite,
          put((id) => agent.local.deregisterService(id)),
        ),
      },
    },
    {
      pattern: '/v1/agent/service/maintenance/',
      methods: { PUT: guard(needs.serviceWrite, serviceMaintenanceHandler(agent)) },
    },
    { pattern: '/v1/agent/maintenance', methods: { PUT: guard(needs.nodeWrite, nodeMaintenanceHandler(agent)) } },
    { pattern: '/v1/agent/checks', methods: { GET: checksHandler(context, agent) } },
    { pattern: '/v1/agent/check/register', methods: { PUT: registerCheckHandler(context, agent) } },
    {
      pattern: '/v1/agent/check/deregister/',
      methods: {
        PUT: guard(
          needs.checkWrite,
          put((id) => agent.local.deregisterCheck(id)),
        ),
      },
    },
    { pattern: '/v1/agent/check/pass/', methods: { PUT: guard(needs.checkWrite, ttlHandler(agent, 'passing')) } },
    { pattern: '/v1/agent/check/warn/', methods: { PUT: guard(needs.checkWrite, ttlHandler(agent, 'warning')) } },
    { pattern: '/v1/agent/check/fail/', methods: { PUT: guard(needs.checkWrite, ttlHandler(agent, 'critical')) } },
    {
      pattern: '/v1/agent/check/update/',
      methods: { PUT: guard(needs.checkWrite, updateHandler(context, agent, needs.checkWrite)) },
    },
    { pattern: '/v1/agent/health/service/id/', methods: { GET: guard(needs.serviceRead, healthByIdHandler(agent)) } },
    {
      pattern: '/v1/agent/health/service/name/',
      methods: { GET: guard(needs.serviceReadByName, healthByNameHandler(agent)) },
    },
  ]
}

/** Returns a handler for a write with an empty response. */
function put(run: (rest: string, request: ApiRequest) => Promise<void>): RouteHandler {
  return uncachedHandler(async (request) => {
    await run(request.rest, request)
    return EMPTY_RESPONSE
  })
}

/** Filters records and sorts them by ID, to match the sorted map keys in Go's JSON output. */
function byId<T>(
  request: Pick<ApiRequest, 'query'>,
  items: readonly T[],
  idOf: (item: T) => string,
  fields: FilterFields,
): [string, T][] {
  const wanted = compileFilter(request.query.get('filter') ?? '', fields)
  const kept = items.filter(wanted).map((item): [string, T] => [idOf(item), item])
  return kept.sort(([left], [right]) => (left < right ? -1 : 1))
}

function servicesHandler(context: RouteContext, agent: AgentBackend): RouteHandler {
  return createAgentListHandler(context, {
    records: () => agent.local.services(),
    render: (all, permissions, request) => {
      const seen = all.filter(({ Service }) => permissions.allows.serviceRead(Service))
      const records = seen.map((service) => ({ ...service, Datacenter: agent.datacenter }))
      const found = byId(request, records, ({ ID }) => ID, agentServiceFilterFields)
      const shown = found.map(([id, service]) => [id, agentServiceJson(service, agent.datacenter)])
      return jsonResponse(
        Object.fromEntries(shown),
        request.pretty,
        aclFilteredHeaders(permissions, all.length, seen.length),
      )
    },
  })
}

function checksHandler(context: RouteContext, agent: AgentBackend): RouteHandler {
  return createAgentListHandler(context, {
    records: () => agent.local.checks(),
    render: (all, permissions, request) => {
      const { allows } = permissions
      const seen = all.filter(({ ServiceName }) =>
        ServiceName === '' ? allows.nodeRead(agent.nodeName) : allows.serviceRead(ServiceName),
      )
      const found = byId(request, seen, ({ CheckID }) => CheckID, healthCheckFilterFields)
      const shown = Object.fromEntries(found.map(([id, check]) => [id, HealthCheck.toJson(check)]))
      return jsonResponse(shown, request.pretty, aclFilteredHeaders(permissions, all.length, seen.length))
    },
  })
}

// The Go type names and field paths for decoding errors. The path is `.Alias` to match Consul's error messages.
const SERVICE_BODY = { type: 'structs.ServiceDefinition', path: '.Alias' }
const CHECK_BODY = { type: 'structs.CheckDefinition', path: '.Alias' }

/**
 * Returns the ACL check for a registration, which is the same as for the catalog. The agent applies the ACL check to
 * every record that a definition produces, including a sidecar.
 */
const registrationAuthorizer =
  (permissions: AclPermissions): AuthorizeRegistration =>
  (registration) =>
    authorizeRegistration(permissions, registration)

function registerServiceHandler(context: RouteContext, agent: AgentBackend): RouteHandler {
  return accessWriteHandler(context, 'Service', async (request, check) => {
    const body = await request.body(MAX_JSON_BODY_BYTES)
    const definition = decodeJsonBody(AgentServiceDefinition, body, SERVICE_BODY, normalizeDefinitionKeys)
    setAuditTarget(request, { name: definition.Name, id: definition.ID })
    await check(body, AgentServiceDefinition)
    validateServiceDefinition(definition, { scripts: agent.remoteScriptChecks })
    validateServiceChange(definition, agent.local.service(definition.ID || definition.Name))
    const permissions = await resolveRequestPermissions(context, request)
    const replaceExistingChecks = hasQueryFlag(request.query, 'replace-existing-checks')
    const authorize: AuthorizeRegistration = (registration) => {
      authorizeRegistration(permissions, registration)
      for (const service of registration.services) {
        const [stored] = registration.held.services(service.ID)
        authorizeVirtualAddresses(permissions, context.endpoints.acl, service, stored)
      }
      rejectInvalidProxies(registration, agent.datacenter)
    }
    await agent.local.registerService(definition, { replaceExistingChecks, authorize, token: ownToken(request) })
    return EMPTY_RESPONSE
  })
}

function registerCheckHandler(context: RouteContext, agent: AgentBackend): RouteHandler {
  return put(async (_, request) => {
    const body = await request.body(MAX_JSON_BODY_BYTES)
    const definition = decodeJsonBody(AgentCheckDefinition, body, CHECK_BODY, normalizeDefinitionKeys)
    setAuditTarget(request, { name: definition.Name, id: definition.ID })
    validateCheckDefinition(definition, { scripts: agent.remoteScriptChecks })
    const permissions = await resolveRequestPermissions(context, request)
    await agent.local.registerCheck(definition, registrationAuthorizer(permissions), ownToken(request))
  })
}

function ttlHandler(agent: AgentBackend, status: CheckStatus): RouteHandler {
  return put((id, request) => agent.local.updateTtl(id, status, request.query.get('note') ?? ''))
}

const UpdateBody = struct('checkUpdate', { Status: string, Output: string })
const STATUSES: readonly CheckStatus[] = ['passing', 'warning', 'critical']

function updateHandler(context: RouteContext, agent: AgentBackend, need: AclCheck): RouteHandler {
  return put(async (id, request) => {
    const names = { type: 'agent.checkUpdate', path: 'checkUpdate' }
    const { Status, Output } = decodeJsonBody(UpdateBody, await request.body(MAX_JSON_BODY_BYTES), names)
    const status = STATUSES.find((known) => known === Status)
    if (status === undefined) throw apiError('BAD_PARAMETER', { text: `Invalid check status: '${Status}'` })
    // Authorize again, because the health check may have moved to another service while the body was being read.
    need(await resolveRequestPermissions(context, request), request)
    await agent.local.updateTtl(id, status, Output)
  })
}

/** Parses the required boolean parameter `?enable=`. @throws HanseError BAD_PARAMETER */
function enableOf(request: ApiRequest): boolean {
  const text = request.query.get('enable')
  if (text === null) throw apiError('BAD_PARAMETER', { text: 'Missing value for enable' })
  const value = parseBool(text)
  if (value === undefined) {
    throw apiError('BAD_PARAMETER', { text: `Invalid value for enable: ${JSON.stringify(text)}` })
  }
  return value
}

function serviceMaintenanceHandler(agent: AgentBackend): RouteHandler {
  return put(async (id, request) => {
    if (id === '') throw apiError('BAD_PARAMETER', { text: 'Missing service ID' })
    await agent.local.serviceMaintenance(id, enableOf(request), request.query.get('reason') ?? '', ownToken(request))
  })
}

function nodeMaintenanceHandler(agent: AgentBackend): RouteHandler {
  return put((_, request) =>
    agent.local.nodeMaintenance(enableOf(request), request.query.get('reason') ?? '', ownToken(request)),
  )
}

/** The agent's default token is not stored with a registration, because the token may change. */
const ownToken = ({ token, bringsToken }: ApiRequest): string => (bringsToken ? token : '')

type Aggregate = 'maintenance' | 'critical' | 'warning' | 'passing'
const AGGREGATE_STATUS: Readonly<Record<Aggregate, number>> = {
  maintenance: 503,
  critical: 503,
  warning: 429,
  passing: 200,
}
/** The aggregate health statuses, worst first. */
const SEVERITY: readonly Aggregate[] = ['maintenance', 'critical', 'warning', 'passing']
const SERVICE_NOT_FOUND = 404

/** Returns the service's checks and the node's checks. */
function checksFor(agent: AgentBackend, service: NodeService): HealthCheck[] {
  return agent.local
    .checks()
    .filter((check) => check.ServiceID === service.ID || check.ServiceID === '')
    .sort((left, right) => (left.CheckID < right.CheckID ? -1 : 1))
}

function aggregate(checks: readonly HealthCheck[]): Aggregate {
  const found = new Set(
    checks.map(({ CheckID, Status }) =>
      CheckID === '_node_maintenance' || CheckID.startsWith('_service_maintenance:') ? 'maintenance' : Status,
    ),
  )
  return SEVERITY.find((status) => found.has(status)) ?? 'passing'
}

function healthJson(agent: AgentBackend, service: NodeService, checks: readonly HealthCheck[]) {
  return {
    AggregatedStatus: aggregate(checks),
    Service: agentServiceJson(service, agent.datacenter),
    Checks: checks.map(healthCheckJson),
  }
}

/** Builds a health response. With `format=text` the body is only the reason. */
function healthResponse(request: ApiRequest, status: number, reason: string, json: unknown): ApiResponse {
  const text = request.query.get('format') === 'text'
  const type = text ? 'text/plain' : 'application/json'
  const headers = [...COMMON_RESPONSE_HEADERS, 'Content-Type', type, 'X-Consul-Reason', sanitizeHeaderValue(reason)]
  return { status, headers, body: text ? Buffer.from(reason) : encodeJsonBytes(json, request.pretty) }
}

function healthByIdHandler(agent: AgentBackend): RouteHandler {
  return uncachedHandler((request) => {
    const service = agent.local.service(request.rest)
    if (service === undefined) {
      const json = { AggregatedStatus: 'critical', Service: null, Checks: null }
      return healthResponse(request, SERVICE_NOT_FOUND, `ServiceId ${request.rest} not found`, json)
    }
    const checks = checksFor(agent, service)
    const status = aggregate(checks)
    return healthResponse(request, AGGREGATE_STATUS[status], status, healthJson(agent, service, checks))
  })
}

function healthByNameHandler(agent: AgentBackend): RouteHandler {
  return uncachedHandler((request) => {
    const services = agent.local.services().filter(({ Service }) => Service === request.rest)
    if (services.length === 0) {
      return healthResponse(request, SERVICE_NOT_FOUND, `ServiceName ${request.rest} Not Found`, [])
    }
    const each = services.map((service) => ({ service, checks: checksFor(agent, service) }))
    const worst = aggregate(each.flatMap(({ checks }) => checks))
    const json = each.map(({ service, checks }) => healthJson(agent, service, checks))
    return healthResponse(request, AGGREGATE_STATUS[worst], worst, json)
  })
}
