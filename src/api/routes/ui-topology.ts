/**
 * /v1/internal/ui/service-topology and gateway-intentions: a service's upstreams and downstreams, and whether
 * intentions allow each.
 */
import {
  IntentionDecisionSummary,
  IntentionQueryRequest,
  ServiceSpecificRequest,
  type ServiceTopology,
  Intention as Shown,
} from '#codec'
import { internal, logicalServiceName } from '#endpoints'
import { apiError } from '../errors.ts'
import { lazyJsonContent } from '../http/read-plan.ts'
import type { Route, RouteHandler } from '../http/route.ts'
import { createReadHandler, type RouteContext, requireNameInPath } from './read-route.ts'
import { SIDECAR_SERVICE_KIND, summarizeService } from './ui-summary.ts'

/** The service kinds that have a topology. The empty string is the kind of an ordinary service. */
const KINDS = ['', 'ingress-gateway']

export function uiTopologyRoutes(context: RouteContext): Route[] {
  return [
    { pattern: '/v1/internal/ui/service-topology/', methods: { GET: topologyHandler(context) } },
    { pattern: '/v1/internal/ui/gateway-intentions/', methods: { GET: gatewayIntentionsHandler(context) } },
  ]
}

function topologyHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    operation: internal.serviceTopology,
    format: 'ui service-topology',
    args(request, target) {
      const ServiceName = requireNameInPath(request, 'Missing service name')
      const ServiceKind = request.query.get('kind')
      if (ServiceKind === null) throw apiError('BAD_PARAMETER', { text: 'Missing service kind' })
      if (!KINDS.includes(ServiceKind)) {
        throw apiError('BAD_PARAMETER', { text: `Unsupported service kind ${JSON.stringify(ServiceKind)}` })
      }
      return ServiceSpecificRequest.of({ ...target, ServiceName, ServiceKind })
    },
    present: ({ ServiceTopology: found, FilteredByACLs }) =>
      lazyJsonContent(() => ({
        Protocol: found?.MetricsProtocol ?? '',
        TransparentProxy: found?.TransparentProxy ?? false,
        Upstreams: neighbours(found?.Upstreams, found?.UpstreamSources, found?.UpstreamDecisions),
        Downstreams: neighbours(found?.Downstreams, found?.DownstreamSources, found?.DownstreamDecisions),
        FilteredByACLs,
      })),
  })
}

/** Returns one summary per service, covering its instances and their sidecars. */
function neighbours(
  instances: ServiceTopology['Upstreams'] | undefined,
  sources: ServiceTopology['UpstreamSources'] | undefined,
  decisions: ServiceTopology['UpstreamDecisions'] | undefined,
): readonly object[] {
  const byName = Map.groupBy(instances ?? [], ({ Service }) => logicalServiceName(Service))
  return [...byName].map(([name, of]) => ({
    ...summarizeService(name, {
      instances: of.filter(({ Service }) => Service?.Kind !== SIDECAR_SERVICE_KIND),
      sidecars: of.filter(({ Service }) => Service?.Kind === SIDECAR_SERVICE_KIND),
    }),
    Source: sources?.[name] ?? '',
    Intention: IntentionDecisionSummary.toJson(decisions?.[name] ?? IntentionDecisionSummary.of()),
  }))
}

function gatewayIntentionsHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    operation: internal.gatewayIntentions,
    format: 'ui gateway-intentions',
    args(request, target) {
      const Entries = [{ Name: requireNameInPath(request, 'Missing gateway name'), Namespace: '', Partition: '' }]
      const Match = { Type: 'destination', Entries, WithSamenessGroups: false }
      return IntentionQueryRequest.of({ ...target, Match })
    },
    present: ({ Intentions }) =>
      lazyJsonContent(() => (Intentions ?? []).flatMap((intention) => (intention ? [Shown.toJson(intention)] : []))),
  })
}
