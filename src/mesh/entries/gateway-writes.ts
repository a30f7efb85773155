/**
 * Rejects a write that takes an ingress or API gateway beyond its size limit. The write may be of the gateway, of one of its
 * routes, of its defaults, or of the routing of a service behind it.
 */
import { HanseError } from '#base'
import type { ConfigEntry, ConfigEntryKind, HttpRoute } from '#codec'
import { compileServiceChain } from '../chains/port-chains.ts'
import { MIB } from '../chains/size.ts'
import { appliesToProxyKind } from '../extensions/parse-extension.ts'
import { listenersNamedBy } from './bind-api-gateways.ts'
import { type ConfigEntryChange, type ConfigEntrySource, overlayConfigEntryChange } from './entry-source.ts'
import {
  type ChainOf,
  fitsApiGateway,
  fitsIngressGateway,
  GatewaySizeEstimator,
  listenerSettingsBytes,
  MAX_GATEWAY_ROUTE_BYTES,
} from './gateway-size.ts'

type Gateway = Extract<ConfigEntry, { Kind: 'ingress-gateway' | 'api-gateway' }>

const ROUTING_KINDS: readonly ConfigEntryKind[] = ['service-router', 'service-splitter', 'service-resolver']

/** The controller applies the limit to what it generates, and reports that in the routes' status. */
const isWrittenByUser = ({ Meta }: ConfigEntry): boolean => Meta?.['hanse/gateway-api'] === undefined

const chainsIn =
  (source: ConfigEntrySource, datacenter: string): ChainOf =>
  (service) => {
    if (!ROUTING_KINDS.some((kind) => source.get(kind, service))) return undefined
    try {
      return compileServiceChain(source, { service, datacenter, trustDomain: '' })
    } catch (error) {
      if (error instanceof HanseError) return undefined
      throw error
    }
  }

/** Returns a function that tells whether a gateway is within the limit. */
function fitsIn(source: ConfigEntrySource, datacenter: string): (gateway: Gateway) => boolean {
  const estimator = new GatewaySizeEstimator(chainsIn(source, datacenter))
  let routes: readonly HttpRoute[] | undefined
  return ({ Kind, Name }) => {
    const gateway = source.get(Kind, Name)
    if (gateway === undefined) return true
    const everyone = source.get('proxy-defaults', 'global')
    const extensions = (Kind === 'api-gateway' ? [everyone, source.get('service-defaults', Name)] : [])
      .flatMap((defaults) => defaults?.EnvoyExtensions ?? [])
      .filter((each) => appliesToProxyKind(each, Kind))
    const settings = (gateway.Listeners?.length ?? 0) * listenerSettingsBytes(everyone?.AccessLogs, extensions)
    const left = MAX_GATEWAY_ROUTE_BYTES - settings
    if (gateway.Kind === 'ingress-gateway') return fitsIngressGateway(gateway, estimator, left)
    routes ??= source.all('http-route').filter(isWrittenByUser)
    return fitsApiGateway(gateway, routes, estimator, left)
  }
}

function affectedGateways(source: ConfigEntrySource, entry: ConfigEntry, services: ReadonlySet<string>): Gateway[] {
  if (entry.Kind === 'ingress-gateway') return [entry]
  if (entry.Kind === 'api-gateway') return isWrittenByUser(entry) ? [entry] : []
  if (entry.Kind === 'proxy-defaults') return [...source.all('ingress-gateway'), ...source.all('api-gateway')]
  if (entry.Kind === 'service-defaults') {
    const gateway = source.get('api-gateway', entry.Name)
    return gateway ? [gateway] : []
  }
  const parentsOf = (routes: readonly HttpRoute[]) =>
    source
      .all('api-gateway')
      .filter((gateway) =>
        routes.some((route) => isWrittenByUser(route) && listenersNamedBy(route, gateway).length > 0),
      )
  if (entry.Kind === 'http-route') return parentsOf([entry])
  if (!ROUTING_KINDS.includes(entry.Kind)) return []
  const isAffected = ({ Services }: { readonly Services: readonly { readonly Name: string }[] | null }) =>
    Services?.some(({ Name }) => services.has(Name))
  return [
    ...source.all('ingress-gateway').filter(({ Listeners }) => Listeners?.some(isAffected)),
    ...parentsOf(source.all('http-route').filter(({ Rules }) => Rules?.some(isAffected))),
  ]
}

/**
 * Returns which gateway a write would take beyond the limit. One that is already beyond it can still be changed.
 *
 * @param services - the services whose chains the write may alter
 */
export function findGatewaySizeProblem(
  before: ConfigEntrySource,
  change: ConfigEntryChange,
  services: ReadonlySet<string>,
  datacenter: string,
): string | undefined {
  if (change.entry === undefined) return undefined
  const after = overlayConfigEntryChange(before, change)
  const [fitsAfter, fitsBefore] = [fitsIn(after, datacenter), fitsIn(before, datacenter)]
  const gateway = affectedGateways(after, change.entry, services).find((each) => !fitsAfter(each) && fitsBefore(each))
  return (
    gateway &&
    `${gateway.Kind} ${JSON.stringify(gateway.Name)} would take more than ${MAX_GATEWAY_ROUTE_BYTES / MIB} MiB of configuration once expanded for each listener, hostname, match and backend`
  )
}
