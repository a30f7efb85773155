/**
 * The lanes of one Envoy over time. A lane stays until one of its callers loses access or all have long left the
 * catalog, so that a connection remains revocable whatever else changes. Pure: time is an argument.
 */
import { internString, isWildcardName, matchingIntentionPatterns } from '#base'
import type { InboundIntentionPolicy, KnownCallers } from '#mesh'
import { peerInName } from '../../resources/inbound/peer-chains.ts'
import { REMOVED_CLUSTER_GRACE_MS } from '../retired-clusters.ts'
import { hasRenamedCallers, remainingNamesOf } from './caller-aliases.ts'
import { buildCallerTable, type CallerTable } from './caller-table.ts'
import { digest, type Grants, grantsOf, OTHERS } from './grants.ts'
import { interimRoutes, lanesIn, reportedRoutes } from './interim-routes.ts'
import { DRAIN_MS, Lane, type ReviewContext } from './lane.ts'
import {
  freeSpareLanes,
  isForeignAuditedCaller,
  isInNamespaceOf,
  LANE_LIMITS,
  MAX_FOREIGN_LANES,
  type WantedLane,
  wantedForeignLanes,
  wantedLanes,
  wantedPeerLanes,
} from './lane-budget.ts'
import type { LanePort } from './lane-port.ts'
import { decodeLaneRecords, type LaneHeir, type LaneRecord } from './lane-record.ts'

/** The most lanes that take no new connections, such as those to an earlier application port. The oldest are closed. */
export const MAX_UNROUTED_LANES = 256
/** The most lanes that are taken over from a reconnecting Envoy. */
const MAX_RESUMED_LANES = 8_192
/** Matches the name of a lane's cluster, and captures its serial number. */
export const LANE_NAME = /^lane:(\d{1,12}):/
/** Ends the name of a lane that was added for a foreign caller in audit mode. Envoy reports names when it reconnects. */
const FOREIGN_SUFFIX = ':audit'

/** A service's intentions, and whether it has `graceful_default_deny`. */
export interface ServicePolicy {
  readonly intentions: InboundIntentionPolicy
  readonly isGraceful: boolean
}

/** The parts of a proxy config that decide its lanes. */
export interface LaneInputs {
  readonly ports: readonly LanePort[]
  readonly policies: ReadonlyMap<string, ServicePolicy>
  readonly datacenter: string
  readonly known: KnownCallers
  /** In audit mode, the identities of the datacenter's pods. */
  readonly audited?: readonly string[]
  /**
   * Set during a name migration: by the cluster of a port, the name of the policy that the same application port has
   * under its other name.
   */
  readonly heirs?: ReadonlyMap<string, string> | undefined
}

/** A port, and the lanes of its callers. */
export interface RoutedPort {
  port: LanePort
  grants: Grants
  /** The name of the lane for each caller's new connections. */
  routes: CallerTable<string>
  /** Takes the place of `routes` while a caller waits in its previous lane for the next one to warm. */
  interim?: CallerTable<string> | undefined
  /** A hash of the lanes that take new connections, as desired and as Envoy last ACKed them. */
  routing: string
  ackedRouting?: string
  /** How long a removed port keeps working, because callers learn of the removal later. */
  removal?: { readonly keepMs: number; untilMs?: number } | undefined
}

const keyOf = (...parts: readonly [port: string, datacenter: string, source: string]) => parts.join('\n')

const UNEXPORTED: ServicePolicy = { intentions: { DefaultAllow: false, Rules: [] }, isGraceful: false }

/** The connections of a removed port drain, but those of a peer close when its export ends. */
const policyOf = (policies: LaneInputs['policies'], name: string): ServicePolicy | undefined =>
  policies.get(name) ?? (peerInName(name) && UNEXPORTED)

/** The lanes of one xDS stream. */
export class LaneLedger {
  #lanes: Lane[] = []
  readonly #ports = new Map<string, RoutedPort>()
  /** The ports that a name migration has removed. Their lanes stay open, under the intentions of another port. */
  #inherited: ReadonlyMap<string, LaneHeir> = new Map()
  #serial = 0
  #missing: readonly string[] = []
  #readsCallerNames = true
  /** The audited callers of the previous update. */
  #audited: ReadonlySet<string> | undefined
  /** The reported lanes. They are decoded by the first update, which happens only for an authorized proxy. */
  #resumed: (readonly [name: string, version: string])[]

  /** @param versions - the versions of the clusters that Envoy already has */
  constructor(versions: Readonly<Record<string, string>> = {}) {
    this.#resumed = Object.entries(versions)
      .filter(([name]) => LANE_NAME.test(name))
      .slice(0, MAX_RESUMED_LANES)
  }

  /** All lanes, oldest first. */
  get lanes(): readonly Lane[] {
    return this.#lanes
  }

  /** Whether a lane is being closed. */
  get isRevoking(): boolean {
    return this.#lanes.some(({ record }) => record.state === 'revoked')
  }

  /** Whether a caller waits for its next lane to warm. */
  get isMoving(): boolean {
    return this.#ports.values().some(({ interim }) => interim)
  }

  get ports(): ReadonlyMap<string, Readonly<RoutedPort>> {
    return this.#ports
  }

  /** The removed ports whose lanes are still open, by name. */
  get inherited(): ReadonlyMap<string, LaneHeir> {
    return this.#inherited
  }

  /** The callers that share a lane because of a limit, as `datacenter/source`. */
  get missing(): readonly string[] {
    return this.#missing
  }

  /** Whether the last update depended on the known namespaces and services, and not only on the datacenters. */
  get readsCallerNames(): boolean {
    return this.#readsCallerNames || this.#lanes.some(({ record }) => record.state !== 'open' || record.aliases)
  }

  /** The lanes that Envoy has reported, until the first update. */
  get reported(): readonly (readonly [name: string, version: string])[] {
    return this.#resumed
  }

  /** Whether step() has nothing urgent to do until the next update. */
  get isAtRest(): boolean {
    const isSettled = ({ port, routing, ackedRouting, removal }: RoutedPort) =>
      !removal && (!port.isL7 || routing === ackedRouting)
    return (
      !this.isMoving &&
      [...this.#ports.values()].every(isSettled) &&
      this.#lanes.every((lane) => lane.isAtRest && this.#ports.has(lane.record.port))
    )
  }

  /** Memory used by the versions that are not decoded yet. */
  get clientBytes(): number {
    return this.#resumed.reduce((sum, [name, version]) => sum + name.length + version.length, 0)
  }

  /** Revokes the lanes of callers that have lost access, and adds lanes for new callers. */
  update(inputs: LaneInputs): void {
    const isResuming = this.#resumed.length > 0
    this.#resume()
    const reported = isResuming ? this.#lanes.filter(({ record }) => record.state === 'open') : []
    this.#updatePorts(inputs)
    this.#inherit(inputs)
    this.#revoke(inputs)
    const routed = new Map<string, Lane>()
    const unrouted: Lane[] = []
    for (const lane of this.#lanes) {
      const { port: name, datacenter, source, backend, state } = lane.record
      const port = this.#ports.get(name)?.port
      if (port?.backend === backend) lane.template = port.template
      if (port?.backend === backend && takesConnections(lane.record)) routed.set(keyOf(name, datacenter, source), lane)
      else if (state !== 'revoked') unrouted.push(lane)
    }
    // A draining lane closes soon anyway.
    unrouted.sort((a, b) => Number(a.record.state === 'open') - Number(b.record.state === 'open'))
    for (const lane of unrouted.slice(0, -MAX_UNROUTED_LANES)) lane.retire('revoked')
    const before = this.#lanes.length
    this.#addLanes(inputs, routed)
    const arrived = new Set(inputs.audited?.filter((source) => this.#audited?.has(source) === false))
    this.#audited = inputs.audited?.length ? new Set(inputs.audited) : undefined
    const isNew = (datacenter: string, source: string) => datacenter === inputs.datacenter && arrived.has(source)
    const byPort = Map.groupBy(routed.values(), ({ record }) => record.port)
    // A failed check closes only the connections that are open then, so a revoked lane must take no more.
    const closing = new Set(this.#lanes.flatMap(({ record }) => (record.state === 'revoked' ? record.port : [])))
    for (const [name, each] of this.#ports) {
      const lanes = byPort.get(name) ?? []
      const previous = each.interim ?? each.routes
      route(each, lanes, routed, { ...reviewContextOf(inputs, each.port.service, each.grants), isNew })
      const warming = new Set(lanes.filter(({ isWarm }) => !isWarm).map((lane) => lane.name))
      const inferred = () =>
        reportedRoutes(
          reported.filter(({ record }) => record.port === name),
          each.port.backend,
        )
      const waits = warming.size > 0 && !closing.has(name)
      each.interim = waits ? interimRoutes(isResuming ? inferred() : previous, each.routes, warming) : undefined
      const selected = each.interim && lanesIn(each.interim)
      for (const lane of lanes) lane.hasChain ||= selected?.has(lane.name) ?? true
      if (!each.interim && (before === 0 || before === this.#lanes.length)) each.ackedRouting ??= each.routing
    }
    this.#recordHeirs(inputs)
  }

  /** Records which lanes Envoy can use. @returns whether the lanes must be rendered again */
  markWarm(isWarming: (cluster: string) => boolean): boolean {
    const warmed = this.#lanes.filter(({ isWarm, name }) => !isWarm && !isWarming(name))
    for (const lane of warmed) lane.isWarm = true
    return warmed.some(({ record }) => this.#ports.get(record.port)?.interim)
  }

  #resume(): void {
    const records = decodeLaneRecords(this.#resumed.map(([, version]) => version))
    for (const [index, [name, version]] of this.#resumed.entries()) {
      const serial = Number(LANE_NAME.exec(name)?.[1])
      this.#serial = Math.max(this.#serial, serial)
      this.#lanes.push(new Lane(name, serial, records[index]!, version))
    }
    this.#lanes.sort((a, b) => a.serial - b.serial)
    this.#resumed = []
  }

  #updatePorts({ ports, policies }: LaneInputs): void {
    const clusters = new Set(ports.map(({ cluster }) => cluster))
    for (const each of this.#ports.values()) {
      const { cluster, service, isL7 } = each.port
      // After a change from HTTP to TCP, requests keep arriving over the draining filter chain.
      each.removal ??= {
        keepMs: isL7 && clusters.has(cluster) && !peerInName(service) ? DRAIN_MS : REMOVED_CLUSTER_GRACE_MS,
      }
      const policy = policyOf(policies, service)
      if (policy) each.grants = grantsOf(policy.intentions, isL7)
    }
    for (const port of ports) {
      const grants = grantsOf(policies.get(port.service)!.intentions, port.isL7)
      const before = this.#ports.get(port.name) ?? { routes: new Map(), routing: '' }
      this.#ports.set(port.name, { ...before, port, grants, removal: undefined })
    }
  }

  /** The update that removes a name also ends the migration, so each lane must know its heir in advance. */
  #recordHeirs({ ports, heirs }: LaneInputs): void {
    const byName = new Map(ports.map((port) => [port.name, port]))
    for (const lane of this.#lanes) {
      const [{ aliases }, port] = [lane.record, byName.get(lane.record.port)]
      if (!aliases || !port) continue
      const service = heirs?.get(port.cluster)
      const heir = service === undefined ? undefined : { service, hasExit: port.exit !== undefined }
      lane.record = { ...lane.record, aliases: { ...aliases, heir } }
    }
  }

  #inherit({ ports, policies }: LaneInputs): void {
    const current = new Set(ports.map(({ name }) => name))
    this.#inherited = new Map(
      this.#lanes.flatMap(({ record: { port, aliases } }) =>
        aliases?.heir && !current.has(port) && policies.has(aliases.heir.service) ? [[port, aliases.heir]] : [],
      ),
    )
    // Such a port needs no grace period, because the requests of its open connections use the heir's routes.
    for (const name of this.#inherited.keys()) this.#ports.delete(name)
  }

  #revoke(inputs: LaneInputs): void {
    const { policies } = inputs
    const reviewed = this.#lanes.flatMap((lane) => {
      const { port, isL7, state } = lane.record
      const { service } = this.#inherited.get(port) ?? lane.record
      const policy = policyOf(policies, service)
      const grants = this.#ports.get(port)?.grants ?? (policy && grantsOf(policy.intentions, isL7))
      if (!grants || state === 'revoked') return []
      const losses = lane.review(grants, reviewContextOf(inputs, service, grants))
      const isDenied = losses.has('denied') || losses.has('audit') || (losses.has('default') && !policy?.isGraceful)
      return losses.size === 0 ? [] : [{ lane, service, isDenied, isAlias: losses.has('alias') }]
    })
    // A migration to qualified names removes only aliases. A real denial also removes the rule for the main name.
    const denying = new Set(reviewed.filter(({ isDenied }) => isDenied).map(({ service }) => service))
    for (const { lane, service, isDenied, isAlias } of reviewed) {
      lane.retire(isDenied || (isAlias && denying.has(service)) ? 'revoked' : 'draining')
    }
  }

  #addLanes({ datacenter: here, known, audited = [] }: LaneInputs, routed: Map<string, Lane>): void {
    const ports = [...this.#ports.values()]
    const kindOf = ({ isL7 }: { readonly isL7: boolean }) => (isL7 ? 'http' : 'tcp')
    const wanted = ports.flatMap((each) => {
      if (peerInName(each.port.service)) return wantedPeerLanes(each.grants).map((lane) => ({ each, lane, turn: 0 }))
      const own = audited.filter((source) => isInNamespaceOf(each.port, source))
      return [
        ...wantedLanes(each.grants, here, known, own).map((lane) => ({ each, lane, turn: 0 })),
        // The ports take turns, so that the first does not get all foreign lanes.
        ...wantedForeignLanes(each, here, known, audited).map((lane, index) => ({ each, lane, turn: index + 1 })),
      ]
    })
    const wantedKeys = new Set(wanted.map(({ each, lane }) => keyOf(each.port.name, lane.datacenter, lane.source)))
    const isSpare = ({ port, datacenter, source }: LaneRecord) => !wantedKeys.has(keyOf(port, datacenter, source))
    const foreign = { tcp: 0, http: 0 }
    const missing = new Set<string>()
    let spare = 0
    for (const { name, record } of routed.values()) {
      const each = this.#ports.get(record.port)!
      // Such a lane outlives audit mode if a wildcard allows its caller, and must still leave room for named callers.
      const isLeftOver = name.endsWith(FOREIGN_SUFFIX) && !each.grants.sources.includes(record.source)
      if (isSpare(record)) spare++
      else if (isLeftOver || isForeignAuditedCaller(each, record, here)) foreign[kindOf(record)]++
    }
    const add = (each: RoutedPort, { datacenter, source, limit }: WantedLane) => {
      const { name, service, isL7, backend, template } = each.port
      const key = keyOf(name, datacenter, source)
      if (routed.has(key)) return
      const uncounted = foreign.tcp + foreign.http + 2 * ports.length + Math.min(spare, freeSpareLanes(limit))
      if (routed.size - uncounted >= limit) {
        // Only a small mesh has lanes for services that no intention names, so their absence is normal.
        if (limit > LANE_LIMITS.service) missing.add(`${datacenter}/${source}`)
        return
      }
      const isForeign = isForeignAuditedCaller(each, { datacenter, source }, here)
      if (isForeign) {
        const kind = kindOf(each.port)
        if (foreign[kind] >= MAX_FOREIGN_LANES[kind]) return
        foreign[kind]++
      }
      const serial = ++this.#serial
      const lane = new Lane(
        internString(`lane:${serial}:${datacenter}/${source}:${service}${isForeign ? FOREIGN_SUFFIX : ''}`),
        serial,
        {
          ...{ port: name, service, isL7, backend, datacenter, source },
          ...{ state: 'open', admitted: new Map() },
        },
      )
      lane.template = template
      this.#lanes.push(lane)
      routed.set(key, lane)
    }
    for (const { each, lane } of wanted.sort((a, b) => b.lane.limit - a.lane.limit || a.turn - b.turn)) add(each, lane)
    this.#missing = [...missing]
    for (const lane of this.#lanes) lane.followCatalog(known, isSpare(lane.record))
    this.#readsCallerNames =
      this.#lanes.some(({ record }) => isSpare(record)) || ports.some(({ grants }) => allowsUnnamed(grants, known))
  }

  /**
   * Advances the closing of lanes and the removal of ports.
   *
   * @param isAcked - whether Envoy has ACKed the current listeners and routes
   * @returns what must be rendered again, and when to step again
   */
  step(nowMs: number, isAcked: boolean): { changed: 'nothing' | 'routes' | 'all'; nextMs: number | undefined } {
    if (!isAcked) return { changed: 'nothing', nextMs: undefined }
    let nextMs = Infinity
    let changesAll = false
    let changesRoutes = false
    for (const [name, each] of this.#ports) {
      if (!each.interim) {
        changesAll ||= each.port.isL7 && each.ackedRouting !== each.routing
        each.ackedRouting = each.routing
      }
      if (!each.removal) continue
      each.removal.untilMs ??= nowMs + each.removal.keepMs
      if (nowMs < each.removal.untilMs) nextMs = Math.min(nextMs, each.removal.untilMs)
      else changesAll = this.#ports.delete(name)
    }
    for (const lane of this.#lanes) {
      const [wasFailing, { state }] = [lane.isFailing, lane.record]
      const hasPort = this.#ports.has(lane.record.port) || this.#inherited.has(lane.record.port)
      nextMs = Math.min(nextMs, lane.step(nowMs, hasPort) ?? Infinity)
      changesRoutes ||= lane.isFailing !== wasFailing
      changesAll ||= lane.isClosed || lane.record.state !== state
    }
    if (changesAll) this.#lanes = this.#lanes.filter(({ isClosed }) => !isClosed)
    const changed = changesAll ? 'all' : changesRoutes ? 'routes' : 'nothing'
    return { changed, nextMs: nextMs === Infinity ? undefined : nextMs }
  }
}

const allowsUnnamed = (grants: Grants, known: KnownCallers): boolean =>
  grants.isAudited ||
  [OTHERS, ...grants.sources.filter(isWildcardName)].some((source) =>
    known.some(({ Datacenter }) => grants.of(Datacenter, source) !== null),
  )

/** A lane from a migration answers to other names too, which must not close the connections that open afterwards. */
const takesConnections = (record: LaneRecord): boolean =>
  record.state === 'open' && (!record.aliases || (record.aliases.isMigrating && !hasRenamedCallers(record)))

/** A service on a machine learns of a migration only from its intentions. */
const reviewContextOf = ({ known, heirs }: LaneInputs, service: string, grants: Grants): ReviewContext => ({
  known,
  isMigrating: !peerInName(service) && (heirs !== undefined || grants.hasAliases),
  names: remainingNamesOf(service, grants),
})

/** Sends each allowed caller of a port to its most specific lane, and records the caller there. */
function route(
  routedPort: RoutedPort,
  lanes: readonly Lane[],
  byKey: ReadonlyMap<string, Lane>,
  context: ReviewContext,
): void {
  const { port, grants } = routedPort
  const byDatacenter = Map.groupBy(lanes, ({ record }) => record.datacenter)
  routedPort.routes = buildCallerTable(
    [...grants.datacenters, ...byDatacenter.keys()],
    (datacenter) => [
      OTHERS,
      ...grants.sources,
      ...(byDatacenter.get(datacenter) ?? []).map(({ record }) => record.source),
    ],
    (datacenter, source) => {
      if (!grants.of(datacenter, source)) return null
      const own = matchingIntentionPatterns(source).map((each) => byKey.get(keyOf(port.name, datacenter, each)))
      return (own.find(Boolean) ?? byKey.get(keyOf(port.name, OTHERS, OTHERS)))?.name ?? null
    },
  )
  routedPort.routing = digest(lanes.map(({ name }) => name))
  for (const lane of lanes) lane.review(grants, { ...context, routes: routedPort.routes })
}
