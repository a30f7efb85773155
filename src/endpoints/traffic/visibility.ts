/**
 * Filters the source-destination edges in a traffic query's result: first by the token's permissions, then by the
 * query's filter.
 *
 * An edge is visible if the token may read its destination service. If the token may not read the source service, the
 * source name is redacted. A redacted source never matches a service or namespace filter, because a client could
 * otherwise use filters to identify it.
 */
import { foldCase, isNamespaceName, splitQualifiedName } from '#base'
import {
  type OutsideCaller,
  peerOfLocation,
  type RateLimitRecord,
  type TrafficEdgeCounters,
  type TrafficQueryRequest,
} from '#codec'
import { type EdgeServicePair, MAX_PEER_NAME_LENGTH, mergeEdgeCounters, parseInstanceSource } from '#traffic'
import type { AclPermissions, TokenAgnosticPermissions } from '../permissions.ts'
import { trafficError } from './errors.ts'

export type TrafficQueryFilter = Pick<TrafficQueryRequest, 'Service' | 'Namespace' | 'InDatacenter'>

/** The `Source` value that replaces the name of a calling service that the token may not read. */
export const REDACTED_SOURCE_SERVICE = ''

/** Requires `service:read` on the service in the query's filter, if any. @throws HanseError PERMISSION_DENIED */
export function authorizeServiceFilter({ Service }: TrafficQueryFilter, permissions: AclPermissions): void {
  if (Service !== '') permissions.need(permissions.allows.serviceRead(Service), 'service:read', Service)
}

/** Validates a traffic query's filter. @throws HanseError TRAFFIC_QUERY_INVALID */
export function validateTrafficQueryFilter({ Service, Namespace, InDatacenter }: TrafficQueryFilter): void {
  if (Math.max(Service.length, InDatacenter.length) > MAX_PEER_NAME_LENGTH) {
    throw trafficError('TRAFFIC_QUERY_INVALID', {
      problem: `the service or datacenter name is longer than ${MAX_PEER_NAME_LENGTH} characters`,
    })
  }
  if (Namespace !== '' && !isNamespaceName(Namespace)) {
    throw trafficError('TRAFFIC_QUERY_INVALID', {
      problem: 'the namespace filter must be the name of one namespace, without wildcards',
    })
  }
}

/**
 * Applies one query's ACLs and filter to traffic edges. Decisions are memoized per service name, because thousands of
 * edges share few names.
 */
export class TrafficEdgeFilter {
  readonly #permissions: TokenAgnosticPermissions
  readonly #filter: TrafficQueryFilter
  readonly #names = new Map<string, { readonly isReadable: boolean; readonly matches: boolean }>()

  constructor(permissions: TokenAgnosticPermissions, { Service, Namespace, InDatacenter }: TrafficQueryFilter) {
    this.#permissions = permissions
    this.#filter = { Service: foldCase(Service), Namespace: foldCase(Namespace), InDatacenter: foldCase(InDatacenter) }
  }

  #name(service: string) {
    let known = this.#names.get(service)
    if (known === undefined) {
      const { Service, Namespace } = this.#filter
      const isReadable = service !== REDACTED_SOURCE_SERVICE && this.#permissions.allows.serviceRead(service)
      const name = foldCase(service)
      const matches =
        (Service === '' || (isReadable && name === Service)) &&
        (Namespace === '' || (isReadable && splitQualifiedName(name).namespace === Namespace))
      known = { isReadable, matches }
      this.#names.set(service, known)
    }
    return known
  }

  canRead(service: string): boolean {
    return this.#name(service).isReadable
  }

  /** Whether an edge's source or destination, given by service and datacenter, matches the filter. */
  matches(service: string, datacenter: string): boolean {
    const { Service, Namespace, InDatacenter } = this.#filter
    // A name alone means this mesh's service, not a cluster peer's of the same name.
    if (InDatacenter === '' && Service + Namespace !== '' && peerOfLocation(datacenter) !== '') return false
    return this.#name(service).matches && (InDatacenter === '' || foldCase(datacenter) === InDatacenter)
  }

  shows({ Source, SourceDatacenter, Destination, DestinationDatacenter }: EdgeServicePair): boolean {
    if (!this.canRead(Destination)) return false
    return this.matches(Destination, DestinationDatacenter) || this.matches(Source, SourceDatacenter)
  }

  /** Returns the plaintext callers of the matching services, without the names and pods that the token may not read. */
  outsideCallers(records: readonly OutsideCaller[]): OutsideCaller[] {
    return records
      .filter(
        ({ Service, PortServices, Datacenter }) =>
          this.canRead(Service) && [Service, ...(PortServices ?? [])].some((name) => this.matches(name, Datacenter)),
      )
      .map((each) => ({
        ...each,
        PortServices: (each.PortServices ?? []).filter((name) => this.canRead(name)),
        ...(each.Caller !== '' && !this.canRead(each.Caller) && { Caller: REDACTED_SOURCE_SERVICE, Address: '' }),
      }))
  }

  /** Whether a record of rejected requests is shown. The service's total covers the callers that the token may not read. */
  showsRateLimited({ Service, Datacenter, Caller, CallerDatacenter }: RateLimitRecord): boolean {
    if (!this.canRead(Service) || (Caller !== '' && !this.canRead(Caller))) return false
    return this.matches(Service, Datacenter) || (Caller !== '' && this.matches(Caller, CallerDatacenter))
  }

  /** Whether a caller's egress is shown. It has no destination service, so the token must be able to read the caller. */
  showsEgress(service: string, datacenter: string): boolean {
    return this.canRead(service) && this.matches(service, datacenter)
  }

  /** Whether an instance's counters are shown. As in the catalog, the token must be able to read its node too. */
  showsInstance({ Source, Destination, DestinationDatacenter }: EdgeServicePair): boolean {
    if (!this.canRead(Destination) || !this.matches(Destination, DestinationDatacenter)) return false
    const instance = parseInstanceSource(Source)
    return instance !== undefined && this.#permissions.allows.nodeRead(instance.Node)
  }

  /**
   * Returns one tally for each visible edge and time step. Sources that the token may not read are merged into one
   * unnamed source per datacenter.
   */
  apply(tallies: readonly TrafficEdgeCounters[]): TrafficEdgeCounters[] {
    const shown = tallies.filter((tally) => this.shows(tally))
    return mergeEdgeCounters(
      shown.map((tally) => (this.canRead(tally.Source) ? tally : { ...tally, Source: REDACTED_SOURCE_SERVICE })),
    )
  }
}
