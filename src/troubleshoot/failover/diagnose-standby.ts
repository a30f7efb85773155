/**
 * Runs the checks of a trace on failover targets. It reads what targets share, such as a datacenter's CA, only once.
 */
import { DatacentersRequest, type DiscoveryTarget, type IndexedCARoots, type NodeService } from '#codec'
import { catalog } from '#endpoints'
import type { TroubleshootClient } from '../client.ts'
import { diagnoseIssuerTrust, diagnoseTrust } from '../diagnose-issuer.ts'
import { diagnoseFailedQuery, diagnoseRegistration, sidecarRegistrationOf } from '../diagnose-service.ts'
import { isKnownToProxies } from '../diagnose-split.ts'
import { diagnoseGatewayPath, diagnoseTargetHealth } from '../diagnose-target.ts'
import { type FetchResult, fetchedValueOr, type GatewaysByDatacenter, type PathFacts } from '../facts.ts'
import { caRootsOf, gatewaysOf, instancesOf, tunnelFacts } from '../gather-call.ts'
import { brokenHop, doubted, type HopDiagnosis, observed, SEE_FEDERATION_STATUS, unknownHop } from '../hop.ts'
import { diagnosePeerTarget, isImportHealthy } from '../peers/diagnose-peering.ts'
import { findUpstream } from '../upstream.ts'
import type { Callers } from './observed-calls.ts'
import { diagnoseStandbyIntentions } from './standby-intentions.ts'

interface DatacenterFacts {
  readonly authority: FetchResult<IndexedCARoots>
  readonly gateways: FetchResult<GatewaysByDatacenter>
}

/** Diagnoses targets as the proxies of one datacenter see them. */
export class StandbyDiagnoser {
  /** The other datacenters, the nearest first. */
  readonly others: readonly string[]
  readonly #client: TroubleshootClient
  readonly #path: PathFacts
  readonly #authority: FetchResult<IndexedCARoots>
  readonly #datacenters = new Map<string, Promise<DatacenterFacts>>()
  readonly #sidecars = new Map<string, Promise<readonly NodeService[]>>()

  private constructor(
    client: TroubleshootClient,
    path: PathFacts,
    authority: FetchResult<IndexedCARoots>,
    others: readonly string[],
  ) {
    this.#client = client
    this.#path = path
    this.#authority = authority
    this.others = others
  }

  /** @param destinations - the datacenters of the targets that will be diagnosed */
  static async for(client: TroubleshootClient, datacenter: string, destinations: readonly string[]) {
    const [status, gateways, authority, listed] = await Promise.all([
      client.federationStatus(datacenter),
      gatewaysOf(client, datacenter),
      caRootsOf(client, datacenter),
      client.call(catalog.listDatacenters, DatacentersRequest.of(), (names) => names ?? []),
    ])
    const known = { question: { datacenter }, status, gateways }
    const path = { ...known, ...(await tunnelFacts(client, known, destinations)) }
    // The status also lists the members that are not in the WAN pool at the moment.
    const members = fetchedValueOr(status, undefined)?.Datacenters.map(({ Name }) => Name) ?? []
    const others = new Set([...fetchedValueOr(listed, []), ...members, client.primaryDatacenter])
    others.delete(datacenter)
    return new StandbyDiagnoser(client, path, authority, [...others])
  }

  /** Returns the hops to a target, up to the first that makes further queries pointless. */
  async diagnose(primary: DiscoveryTarget, standby: DiscoveryTarget, callers: Callers) {
    const { question, status } = this.#path
    const { datacenter } = question
    if (standby.Peer !== '') return diagnosePeerTarget(status, standby, callers.names[0] ?? 'CALLER', datacenter)
    const way = await this.#wayTo(standby, () => this.#isCalledByName(primary.Service, callers))
    if (way.isClosed) return way.hops
    const [instances, intentions] = await Promise.all([
      this.#instances(standby),
      // No sidecar stands before a service with an external SNI.
      standby.External ? [] : diagnoseStandbyIntentions(this.#client, datacenter, { primary, standby }, callers),
    ])
    return [way.hops, instances, intentions].flat()
  }

  /** Returns why a target has no healthy instance, or why that is unknown; undefined if it has one. */
  async diagnoseAbsence(target: DiscoveryTarget): Promise<HopDiagnosis | undefined> {
    const { question, status } = this.#path
    const isFault = ({ State }: HopDiagnosis) => State === 'broken' || State === 'unknown'
    if (target.Peer !== '') {
      if (isImportHealthy(status, target)) return undefined
      return diagnosePeerTarget(status, target, 'CALLER', question.datacenter).find(isFault)
    }
    const unreachable = target.Datacenter !== question.datacenter && (await this.diagnoseServers(target.Datacenter))
    return unreachable ? { ...unreachable, State: 'unknown', Doubt: '' } : (await this.#instances(target)).find(isFault)
  }

  isKnownToProxies(target: DiscoveryTarget): boolean {
    return isKnownToProxies(this.#path, target)
  }

  /** Returns why a datacenter's servers cannot be queried; undefined if they can. */
  async diagnoseServers(name: string): Promise<HopDiagnosis | undefined> {
    const { question, status } = this.#path
    const { authority } = await this.#factsOf(name)
    if ('value' in authority) return undefined
    const own = { name: question.datacenter, roots: fetchedValueOr(this.#authority, undefined) }
    const evicted = diagnoseIssuerTrust(own, { name, roots: undefined })
    if (evicted) return evicted
    if (authority.isUnknownDatacenter) {
      // An application's manifests may name a second cluster before that has joined.
      const doubt = this.others.length === 0 ? `${own.name} is not in a federation yet` : ''
      return doubted(diagnoseTrust(own.name, own.roots, name, authority), doubt)
    }
    const state = fetchedValueOr(status, undefined)?.Datacenters.find(({ Name }) => Name === name)
    if (!state || state.RPC.OK || state.Unknown.includes('RPC')) return diagnoseFailedQuery('gateway', name, authority)
    return observed(
      brokenHop('gateway', `${name} cannot be reached: ${authority.error.message}`, SEE_FEDERATION_STATUS),
    )
  }

  /** An unreachable datacenter thereby costs one timeout, however many targets it has. */
  #factsOf(name: string): Promise<DatacenterFacts> {
    return this.#datacenters.getOrInsertComputed(name, async () => {
      const [authority, gateways] = await Promise.all([caRootsOf(this.#client, name), gatewaysOf(this.#client, name)])
      return { authority, gateways }
    })
  }

  async #wayTo(
    target: DiscoveryTarget,
    isCalledByName: () => Promise<boolean>,
  ): Promise<{ hops: readonly HopDiagnosis[]; isClosed: boolean }> {
    const { question } = this.#path
    const { Datacenter: name } = target
    if (name === question.datacenter) return { hops: [], isClosed: false }
    const { authority, gateways } = await this.#factsOf(name)
    const isByName = target.MeshGateway.Mode === '' && (await isCalledByName())
    const path = target.External ? [] : diagnoseGatewayPath(this.#path, { target, gateways }, isByName)
    const fault = await this.diagnoseServers(name)
    // A gateway's fault says more than a failed query, unless the datacenter is unknown or evicted.
    if (fault) return { hops: fault.Name === 'gateway' ? [...path, fault] : [fault], isClosed: true }
    const trust =
      'value' in this.#authority
        ? diagnoseTrust(question.datacenter, this.#authority.value, name, authority)
        : diagnoseFailedQuery('certificate', `the certificate authority of ${question.datacenter}`, this.#authority)
    const isDirect = target.External || path.some(({ Code }) => Code === 'GATEWAY_BYPASSED')
    const direct = unknownHop('gateway', `nothing probes the route to ${name} without mesh gateways`)
    const hops = [trust, ...path, ...(isDirect ? [direct] : this.#unobserved(name))]
    return { hops, isClosed: hops.some(({ State }) => State === 'broken') }
  }

  /** Whether a caller has no explicit upstream for the service, which changes the meaning of an unset gateway mode. */
  async #isCalledByName(destination: string, { names }: Callers): Promise<boolean> {
    const { datacenter } = this.#path.question
    const call = { destination, datacenter, target: '' }
    for (const name of names) {
      const sidecars = await this.#sidecars.getOrInsertComputed(name, async () => {
        const found = await instancesOf(this.#client, name, { Datacenter: datacenter, Connect: true })
        return fetchedValueOr(found, []).flatMap(sidecarRegistrationOf)
      })
      if (sidecars.some((each) => each.Proxy.Mode === 'transparent' && !findUpstream(each, call))) return true
    }
    return false
  }

  /** A trace accepts a gateway that is registered as healthy, because calls show the rest. A standby has no calls. */
  #unobserved(name: string): readonly HopDiagnosis[] {
    const { status, topology } = this.#path
    if ('error' in status) return [diagnoseFailedQuery('gateway', `the connections to ${name}`, status)]
    const { Gateways = [] } = status.value.Datacenters.find(({ Name }) => Name === name) ?? {}
    // The hop of the tunnel is observed.
    if (topology.isOutboundOnly(name) || Gateways.some(({ Healthy }) => Healthy)) return []
    return [unknownHop('gateway', `no new connection to a mesh gateway of ${name} has been observed lately`)]
  }

  async #instances(target: DiscoveryTarget): Promise<readonly HopDiagnosis[]> {
    const { Service: name, Datacenter, Subset, External } = target
    const list = (Connect: boolean, Filter = '') => instancesOf(this.#client, name, { Datacenter, Connect, Filter })
    const diagnose = (chosen: Listed, instances: Listed, meshEndpoints: Listed) => {
      const service = { name, datacenter: Datacenter, instances, meshEndpoints }
      return { service, health: diagnoseTargetHealth({ target, chosen, service }) }
    }
    type Listed = Awaited<ReturnType<typeof list>>
    const chosen = await list(!External, Subset.Filter)
    const { health: first } = diagnose(chosen, chosen, chosen)
    if (first.State !== 'broken') return [first]
    if ('value' in chosen && chosen.isPartial)
      return [unknownHop('endpoints', `no healthy instance of ${name} in ${Datacenter} is visible with this token`)]
    // Only the explanation needs the other instances.
    const { service, health } = diagnose(chosen, ...(await Promise.all([list(false), list(!External)])))
    return [...diagnoseRegistration(service), health]
  }
}
