/**
 * /v1/peerings, /v1/peering and /v1/exported-services: cluster peerings and their exported services.
 *
 * Consul's web interface and configuration tools request these routes. Hanse datacenters have no peers, but the exports
 * of a Consul datacenter in the federation are passed through.
 */
import { DCSpecificRequest } from '#codec'
import { internal } from '#endpoints'
import { apiError } from '../errors.ts'
import { lazyJsonContent } from '../http/read-plan.ts'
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
  /** Lists peerings. Always reads the local datacenter, regardless of `?dc=`. */
  const peerings = createReadHandler(context, {
    operation: internal.exportedPeeredServices,
    format: 'peerings',
    args: (_, target) => DCSpecificRequest.of({ ...target, Datacenter: context.endpoints.datacenter }),
    present: () => lazyJsonContent(() => []),
  })
  const one = uncachedHandler((request) => {
    const name = requireNameInPath(request, 'Must specify a name to fetch.')
    throw apiError('PEERING_UNKNOWN', { name })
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
