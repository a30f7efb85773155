/**
 * /v1/peerings, /v1/peering and /v1/exported-services: cluster peerings and their exported services.
 */
import {
  DCSpecificRequest,
  PeeringInfo,
  PeeringRequest,
  PeeringWriteBody,
  PeeringWriteReply,
  PeeringWriteRequest,
} from '#codec'
import { internal, listPeerings, readPeering } from '#endpoints'
import { deletePeering, establishPeering, generatePeeringToken } from '#peering'
import { apiError } from '../errors.ts'
import { lazyJsonContent, lazyJsonListContent, type ReadResponseContent } from '../http/read-plan.ts'
import { decodeJsonBody, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { EMPTY_RESPONSE, jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import { createReadHandler, type RouteContext, requireNameInPath } from './read-route.ts'

/** Exported services by peer name. */
type Exported = Readonly<Record<string, readonly { readonly Name: string }[] | null>>

export function peeringRoutes(context: RouteContext): Route[] {
  const exported = createReadHandler(context, {
    operation: internal.exportedPeeredServices,
    format: 'exported services',
    args: (_, target) => DCSpecificRequest.of(target),
    present: ({ Services }) => lazyJsonContent(() => byService(Services ?? {})),
  })
  const peerings = createReadHandler(context, {
    operation: listPeerings,
    format: 'peerings',
    args: (_, target) => DCSpecificRequest.of(target),
    present: ({ Peerings }) => lazyJsonListContent(() => Peerings, PeeringInfo.toJson),
  })
  const one = (format: string, missing: (name: string) => ReadResponseContent) =>
    createReadHandler(context, {
      operation: readPeering,
      format,
      args: (request, target) =>
        PeeringRequest.of({ ...target, PeerName: requireNameInPath(request, 'Must specify a name to fetch.') }),
      present({ Peerings }, { rest: name }) {
        const peering = Peerings?.[0]
        return peering ? lazyJsonContent(() => PeeringInfo.toJson(peering)) : missing(name)
      },
    })
  const unknown = (name: string) => {
    throw apiError('PEERING_UNKNOWN', { name })
  }
  const absent = () => ({ kind: 'bare', status: 404, meta: false }) as const
  const write = (operation: typeof establishPeering, action: string) =>
    uncachedHandler(async (request) => {
      const json = await request.body(MAX_JSON_BODY_BYTES)
      const body = decodeJsonBody(PeeringWriteBody, json, { type: `api.Peering${action}Request`, path: 'Peering' })
      if (body.Partition !== '' && body.Partition !== 'default')
        throw apiError('BAD_PARAMETER', { text: 'Partitions are not supported' })
      if (body.PeerName === '') throw apiError('BAD_PARAMETER', { text: 'PeerName is required in the payload' })
      const { PeerName, Meta, ServerExternalAddresses, PeeringToken } = body
      const args = PeeringWriteRequest.of({
        Datacenter: request.datacenter,
        PeerName,
        Meta,
        ServerExternalAddresses,
        PeeringToken,
      })
      const reply = await context.endpoints.call(operation, args, request)
      return jsonResponse(PeeringWriteReply.toJson(reply), request.pretty)
    })
  const remove = uncachedHandler(async (request) => {
    const PeerName = requireNameInPath(request, 'Must specify a name to delete.')
    await context.endpoints.call(
      deletePeering,
      PeeringRequest.of({ Datacenter: request.datacenter, PeerName }),
      request,
    )
    return EMPTY_RESPONSE
  })
  return [
    { pattern: '/v1/peerings', methods: { GET: peerings } },
    { pattern: '/v1/peering/token', methods: { POST: write(generatePeeringToken, 'GenerateToken') } },
    { pattern: '/v1/peering/establish', methods: { POST: write(establishPeering, 'Establish') } },
    { pattern: '/v1/peering/', methods: { GET: one('peering', unknown), DELETE: remove } },
    // Unlike Consul's route, this tells a missing peering from an agent that has no such route.
    { pattern: '/v1/internal/peering/', methods: { GET: one('peering or none', absent) } },
    { pattern: '/v1/exported-services', methods: { GET: exported } },
  ]
}

function byService(exported: Exported): readonly object[] {
  const pairs = Object.entries(exported).flatMap(([peer, services]) =>
    (services ?? []).map(({ Name }) => ({ service: Name, peer })),
  )
  return [...Map.groupBy(pairs, ({ service }) => service)].map(([Service, found]) => {
    return { Service, Consumers: { Peers: found.map(({ peer }) => peer) } }
  })
}
