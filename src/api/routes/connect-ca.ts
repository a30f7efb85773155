/**
 * /v1/connect/ca and /v1/agent/connect/ca: CA roots, CA configuration and this agent's leaf certificates.
 */

import { blockingQueryClientKey } from '#cache'
import {
  CAConfiguration,
  CARequest,
  CARoot,
  CheckServiceNode,
  DCSpecificRequest,
  IndexedCARoots,
  IssuedCert,
  ServiceDumpRequest,
} from '#codec'
import { connectCa, endpointError, internal, requireServiceWrite } from '#endpoints'
import type { AgentBackend } from '../agent-backend.ts'
import { parseReadOptions } from '../http/read-options.ts'
import { lazyJsonContent, lazyJsonListContent } from '../http/read-plan.ts'
import { decodeJsonBody, hasQueryFlag, MAX_JSON_BODY_BYTES, parseBool } from '../http/request.ts'
import { bodylessResponse, EMPTY_RESPONSE, jsonResponse } from '../http/response.ts'
import { type Route, type RouteHandler, type UncachedHandler, uncachedHandler } from '../http/route.ts'
import { accessWriteHandler } from './access-writes.ts'
import { type AclCheck, resolveRequestPermissions, withBlockingQueryAclCheck } from './agent-acl.ts'
import { setAuditTarget } from './agent-audit.ts'
import { proxyTrafficReportRoute } from './proxy-traffic.ts'
import { createReadHandler, type RouteContext } from './read-route.ts'

export function connectCaRoutes(context: RouteContext, agent: AgentBackend): Route[] {
  const configuration = { GET: configurationHandler(context), PUT: configureHandler(context) }
  return [
    { pattern: '/v1/connect/ca/roots', methods: { GET: rootsHandler(context) } },
    { pattern: '/v1/agent/connect/ca/roots', methods: { GET: rootsHandler(context, context.endpoints.isClientAgent) } },
    {
      pattern: '/v1/agent/connect/ca/leaf/',
      methods: { GET: withBlockingQueryAclCheck(context, leafAclCheck, leafHandler(context, agent)) },
    },
    { pattern: '/v1/connect/ca/configuration', methods: configuration },
    {
      // This path must not change, because proxies of every Hanse version fetch their proxy config from it.
      pattern: '/v1/internal/proxy-snapshot/',
      methods: { GET: proxyConfigHandler(context, agent), DELETE: proxyStoppingHandler(agent) },
    },
    proxyTrafficReportRoute(agent),
    { pattern: '/v1/internal/service-dump', methods: { GET: dumpHandler(context) } },
  ]
}

/** Lists the instances of one kind (`?kind=connect-proxy`). */
function dumpHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    operation: internal.serviceDump,
    format: ({ query }) => `service dump ${query.get('kind') ?? ''}`,
    args: ({ query }, target) =>
      ServiceDumpRequest.of({ ...target, ServiceKind: query.get('kind') ?? '', UseServiceKind: true, NodesOnly: true }),
    present: (reply) => lazyJsonListContent(() => reply.Nodes, CheckServiceNode.toJson),
  })
}

/** Serves the CA roots, as PEM with `?pem=true`. A `?pem` without a value returns JSON, as in Consul. */
function rootsHandler(context: RouteContext, isAlwaysCached = false): RouteHandler {
  const isPem = (query: URLSearchParams) => parseBool(query.get('pem') ?? '') === true
  return createReadHandler(context, {
    operation: connectCa.roots,
    format: ({ query }) => (isPem(query) ? 'ca roots pem' : 'ca roots'),
    args: (_, target) => DCSpecificRequest.of({ ...target, UseCache: target.UseCache || isAlwaysCached }),
    present: (reply, { query, datacenter }) => {
      // The RPC responds in any case, because it also tells secondaries which data their primary has.
      const isLocal = datacenter === '' || datacenter === context.endpoints.datacenter
      if (isLocal && context.endpoints.rejectsCaRoots) throw endpointError('CONNECT_DISABLED', {})
      const roots = reply.Roots ?? []
      if (!isPem(query))
        return lazyJsonContent(() => ({ ...(IndexedCARoots.toJson(reply) as object), Roots: roots.map(CARoot.toJson) }))
      const chain = roots.flatMap(({ RootCert, IntermediateCerts }) => [RootCert, ...(IntermediateCerts ?? [])])
      const body = Buffer.from(chain.map((pem) => `${pem.trimEnd()}\n`).join(''))
      return { kind: 'bytes', headers: ['Content-Type', 'application/pem-certificate-chain'], body }
    },
  })
}

function configurationHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = DCSpecificRequest.of({ Datacenter: request.datacenter })
    const configuration = await context.endpoints.call(connectCa.configurationGet, args, request)
    return jsonResponse(CAConfiguration.toJson(configuration), request.pretty)
  })
}

function configureHandler(context: RouteContext): RouteHandler {
  return accessWriteHandler(context, 'CA configuration', async (request, check) => {
    const names = { type: 'structs.CAConfiguration', path: 'CAConfiguration' }
    const body = await request.body(MAX_JSON_BODY_BYTES)
    const Config = decodeJsonBody(CAConfiguration, body, names)
    await check(body, CAConfiguration)
    const args = CARequest.of({ Datacenter: request.datacenter, Config })
    await context.endpoints.call(connectCa.configurationSet, args, request)
    return EMPTY_RESPONSE
  })
}

const leafAclCheck: AclCheck = (permissions, { rest }) => requireServiceWrite(permissions, rest)

/**
 * Serves a proxy config. With `?hash=`, the request blocks until the config's hash differs from that value. The agent
 * does the ACL check.
 *
 * The path contains the proxy's service ID, which is looked up on this agent's node or on the node named by `?node`.
 * With `?kind=mesh-gateway` the path contains the service name of a mesh gateway instead, because a gateway gets its
 * config before it is registered. Its `?address=` identifies its registration in the list of proxies. `?tunnel`
 * selects the config of that registration's tunnel agent.
 */
function proxyConfigHandler(context: RouteContext, agent: AgentBackend): RouteHandler {
  return uncachedHandler(async ({ query, rest, token, signal, pretty, remoteAddress }) => {
    const { MaxQueryTime } = parseReadOptions(query)
    const isGateway = query.get('kind') === 'mesh-gateway'
    const { json, hash } = await agent.proxyConfig(
      isGateway
        ? {
            meshGateway: rest,
            address: query.get('address') || undefined,
            isTunnelAgent: hasQueryFlag(query, 'tunnel'),
          }
        : { id: rest, node: query.get('node') || undefined },
      {
        knownHash: query.get('hash') ?? '',
        checksIssuers: hasQueryFlag(query, 'checks-issuers'),
        token,
        remoteAddress,
        signal,
        waitMs: context.endpoints.cappedWaitMs(MaxQueryTime),
      },
    )
    return jsonResponse(json, pretty, ['X-Consul-Contenthash', hash])
  })
}

/** Handles a sidecar's notice that it is stopping. */
function proxyStoppingHandler(agent: AgentBackend): RouteHandler {
  return uncachedHandler(async (request) => {
    await agent.reportProxyStopping(request.rest, request.token)
    return EMPTY_RESPONSE
  })
}

/** Serves a leaf certificate as a blocking query, which returns when the certificate is renewed. */
function leafHandler(context: RouteContext, agent: AgentBackend): UncachedHandler {
  return uncachedHandler(async (request) => {
    const { MinQueryIndex, MaxQueryTime } = parseReadOptions(request.query)
    const waitMs = context.endpoints.cappedWaitMs(MaxQueryTime)
    const { accessor } = await resolveRequestPermissions(context, request)
    const { certificate, index } = await agent.leaf(request.rest, {
      minIndex: MinQueryIndex,
      waitMs,
      token: request.token,
      signal: request.signal,
      client: blockingQueryClientKey(request.remoteAddress, accessor),
    })
    if (request.signal.aborted) return bodylessResponse(200)
    setAuditTarget(request, { serial: certificate.SerialNumber })
    return jsonResponse(IssuedCert.toJson(certificate), request.pretty, ['X-Consul-Index', String(index)])
  })
}
