/**
 * The config entries that still apply to a gateway with a KubernetesGateway record: those that an operator or another
 * cluster wrote. The entries of the datacenter's own controller only repeat the records for earlier releases.
 */
import { ApiGateway, type ConfigEntry, type GatewayRouteMatch, type HttpRoute, type KubernetesGateway } from '#codec'
import type { EntrySource } from '../entries/entry-source.ts'
import { type BoundListener, boundListeners } from '../proxy-config/api-gateway.ts'
import type { HostRule } from '../proxy-config/api-gateway-chain.ts'
import type { AttachedRoute } from './virtual-hosts.ts'

/** Whether the datacenter's controller generated an entry from a Gateway API object. */
export const repeatsRecord = ({ Meta }: Pick<ConfigEntry, 'Meta'>, datacenter: string): boolean =>
  Meta?.['hanse/gateway-api'] !== undefined &&
  (Meta['consul.hashicorp.com/source-datacenter'] ?? datacenter) === datacenter

/** Returns the `http-route` and `tcp-route` entries of others, by the name of the listener that they are bound to. */
export function foreignBindings(
  source: EntrySource,
  { Service, Listeners }: KubernetesGateway,
  datacenter: string,
): ReadonlyMap<string, BoundListener> {
  const foreign: EntrySource = {
    get: (kind, name) => source.get(kind, name),
    all: (kind) => source.all(kind).filter((entry) => !repeatsRecord(entry, datacenter)),
  }
  const entry = ApiGateway.of({
    Name: Service,
    Listeners: (Listeners ?? []).map(({ Name, Port, Hostname, Protocol }) => ({
      ...{ Name, Port, Hostname, Protocol: Protocol === 'TCP' ? 'tcp' : 'http', Override: null, Default: null },
      TLS: { Certificates: null, MinVersion: '', MaxVersion: '', CipherSuites: null },
    })),
  })
  return new Map(boundListeners(foreign, entry).map((bound) => [bound.listener.Name, bound]))
}

/** An `http-route` entry as an attached route. */
export interface EntryRoute extends AttachedRoute {
  /** The rules that `routes` refer to, each with a single match, by the ID of the upstream to build from it. */
  readonly rules: ReadonlyMap<string, HostRule>
}

/** Each match becomes an upstream of its own, so that it can take its place among the routes of records. */
export function entryRoute({ Name, Hostnames, Rules }: HttpRoute): EntryRoute {
  const single = (Rules ?? []).flatMap((rule) =>
    rule.Matches?.length ? rule.Matches.map((match) => ({ ...rule, Matches: [match] })) : [rule],
  )
  const rules = new Map(single.map((rule, index) => [`?http-route=${index}:${Name}`, rule]))
  return {
    rules,
    hostnames: Hostnames ?? [],
    routes: [...rules].map(([Upstream, rule]) => ({ Upstream, Match: rankedMatch(rule), IsGrpc: false })),
    closesHosts: single.some(({ Filters }) => Filters.JWT),
  }
}

function rankedMatch({ Matches }: HostRule): GatewayRouteMatch {
  const { Path, Method = '', Headers, Query } = Matches?.[0] ?? {}
  const conditions = (all: typeof Headers) =>
    (all ?? []).map(({ Name, Match, Value }) => ({ Name, Type: Match, Value }))
  return {
    Path: { Name: '', Type: Path?.Match || 'prefix', Value: (Path?.Match && Path.Value) || '/' },
    ...{ Method, Headers: conditions(Headers), Query: conditions(Query) },
  }
}
