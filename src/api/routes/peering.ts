/**
 * /v1/peerings, /v1/peering and /v1/exported-services: cluster peerings and their exported services.
 */
import { DCSpecificRequest, PeeringInfo, PeeringRequest } from '#codec'
import { internal, listPeerings, readPeering } from '#endpoints'
import { apiError } from '../errors.ts'
import { lazyJsonContent, lazyJsonListContent } from '../http/read-plan.ts'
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
  const one = createReadHandler(context, {
    operation: readPeering,
    format: 'peering',
    args: (request, target) =>
      PeeringRequest.of({ ...target, PeerName: requireNameInPath(request, 'Must specify a name to fetch.') }),
    present({ Peerings }, { rest: name }) {
      const peering = Peerings?.[0]
      if (!peering) throw apiError('PEERING_UNKNOWN', { name })
      return lazyJsonContent(() => PeeringInfo.toJson(peering))
    },
  })
  const establish = uncachedHandler(() => {
    throw apiError('PEERING_UNSUPPORTED', {})
  })
  return [
    { pattern: '/v1/peerings', methods: { GET: peerings } },
    { pattern: '/v1/peering/', methods: { GET: one, POST: establish } },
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
