/**
 * Federation diagnostics: combines the state of gossip, dialing and replication into one status, and logs each problem
 * without repeating it.
 */

import { BoundedMap, type Clock, formatHostPort, type Logger, type Metrics } from '#base'
import type { CertificateExpiry } from '#ca'
import type { TunnelObservation } from '#client'
import { type ConfigMismatchEvent, type GossipPool, type Member, MISMATCH_REPORT_INTERVAL_MS } from '#gossip'
import type { AddressMonitor } from '../gateways/address-monitor.ts'
import type { GatewayLocator, MeshGatewayAddress } from '../gateways/gateway-locator.ts'
import { gatewaysKey, serversKey } from '../gateways/probed-destinations.ts'
import type { DatacenterReachability, ReachabilityTracker } from '../gateways/reachability.ts'
import { ReplicationDiagnostics, type ReplicationDiagnosticsDependencies } from '../replication/replication-problems.ts'
import { PLACEHOLDER_PRIMARY_NAME } from '../trust/join/invitation.ts'
import { AUTHENTICATING_SETTINGS, datacentersOutsideRecord } from '../trust/members/tls-gossip.ts'
import type { FederationActivation } from '../wan/activation.ts'
import type { ConsulMembers } from '../wan/consul-members.ts'
import { authenticatesDatacenters, type DirectServers } from '../wan/direct-servers.ts'
import type { WanRouter } from '../wan/router.ts'
import { parseServerMember, serversWithout } from '../wan/servers.ts'
import {
  findDatacenterIntentionProblems,
  findDestinationProblems,
  findNamespaceWildcardProblems,
  findOlderConsulProblems,
} from './callers.ts'
import { findCertificateExpiryProblems, toCertificateStatus } from './certificates.ts'
import { diagnoseClosedGateway, diagnoseFailingHandshakes } from './closed-addresses.ts'
import { readExpectedDatacenters } from './expected-datacenters.ts'
import { FederationGauges } from './gauges.ts'
import { readLocalGatewayStatuses } from './local-gateways.ts'
import { withMemberHint } from './member-hints.ts'
import {
  type DiagnosisContext,
  datacenterOfMember,
  diagnoseAclEnabledMismatch,
  diagnoseConfigMismatch,
  diagnoseDialFailure,
  diagnoseFailedServers,
  withOneWayHint,
} from './problem-texts.ts'
import { findStaleSidecarProblems } from './sidecars.ts'
import { findAmbiguousSettingProblems } from './spellings.ts'
import type {
  DatacenterHealthState,
  DatacenterStatus,
  FederationProblem,
  FederationView,
  GatewayConnectionStatus,
} from './status.ts'
import type { TunnelPlan } from './tunnel-plan.ts'
import { withTunnels } from './tunnels.ts'
import { findUnsupportedReleaseProblems } from './unsupported-releases.ts'

/**
 * A configuration mismatch detected by gossip counts as resolved if it has not been reported again for this long.
 * Gossip repeats each report once per MISMATCH_REPORT_INTERVAL_MS.
 */
export const CONFIG_MISMATCH_TTL_MS = 2.5 * MISMATCH_REPORT_INTERVAL_MS
/** Maximum number of distinct mismatches tracked. */
const MAX_MISMATCHES = 64
/** A problem is logged again after this long. */
const LOG_REPEAT_MS = 300_000
/** Outages shorter than this are not logged, because they are normal while mesh gateways start. */
const LOG_AFTER_MS = 3_000
/** Grace period for a datacenter that has just joined the WAN pool. Consul polls for changes every 30 s. */
const JOIN_GRACE_MS = 60_000
/**
 * Problem codes that are expected while a datacenter joins, until its mesh gateways are known here and have discovered
 * that datacenter's servers.
 */
const JOINING_PROBLEMS = new Set([
  'GATEWAY_MISSING',
  'GATEWAY_UNREACHABLE',
  'GATEWAY_WRONG',
  'DATACENTER_SILENT',
  'DATACENTER_UNKNOWN',
  'TUNNEL_DOWN',
  'TUNNEL_GATEWAY_MISSING',
])
/**
 * Grace period before a duplicate datacenter name is reported. The symptom is a WAN member that claims to be in this
 * datacenter but is missing from the LAN pool.
 */
const WAN_ONLY_GRACE_MS = 3_000
/** Silent proxies, servers and tunnel agents become problems after grace periods, which begin again at a restart. */
const WARM_UP_MS = 60_000

export interface FederationDiagnosticsOptions extends DiagnosisContext {
  readonly nodeName: string
  /** Whether ACLs are enabled in this datacenter. */
  readonly acls: boolean
}

export interface FederationDiagnosticsDependencies extends ReplicationDiagnosticsDependencies {
  readonly wan: GossipPool | undefined
  readonly lan: GossipPool
  readonly router: WanRouter
  readonly consulMembers: ConsulMembers
  /** While federation is not active, the store may still have the members of an earlier one. */
  readonly activation: FederationActivation
  readonly direct: DirectServers | undefined
  readonly locator: GatewayLocator
  readonly reachability: ReachabilityTracker
  readonly addresses: AddressMonitor
  /** Returns the certificates to report in the federation status, earliest expiry first. */
  readonly certificates: () => readonly CertificateExpiry[]
  /** Returns the problems of the server's other components, such as late backups. */
  readonly serverProblems?: (() => readonly FederationProblem[]) | undefined
  /** Whether this server would learn of a change of another datacenter's gateways. */
  readonly isStateCurrent: (datacenter: string) => boolean
  readonly tunnelPlan: () => TunnelPlan
  /** Returns nothing on a follower. */
  readonly observeTunnels: () => readonly TunnelObservation[]
  /** Called after each diagnostics check with this server's view of the federation. */
  readonly onCheck: (view: FederationView) => void
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
}

interface SeenMismatch {
  readonly event: ConfigMismatchEvent
  readonly pool: GossipPool
  readonly seenMs: number
}

const stamp = (wallMs: number | undefined): string => (wallMs === undefined ? '' : new Date(wallMs).toISOString())

/** `Since` is the last change of reachability, so it dates neither another fault nor an outage older than this server. */
function withUnknownSince(status: DatacenterStatus): DatacenterStatus {
  const { State, RPC, Unknown } = status
  const isObserved = State === 'ok' || (State === 'unreachable' && RPC.LastSuccessSeconds !== null)
  return isObserved ? status : { ...status, Unknown: [...Unknown, 'Since'] }
}

export class FederationDiagnostics {
  readonly #options: FederationDiagnosticsOptions
  readonly #dependencies: FederationDiagnosticsDependencies
  readonly #mismatches = new BoundedMap<string, SeenMismatch>({
    maxEntries: MAX_MISMATCHES,
  })
  readonly #logged = new BoundedMap<string, number>({ maxEntries: MAX_MISMATCHES })
  readonly #startedWallMs: number
  readonly #replication: ReplicationDiagnostics
  #wanOnlySinceMs: number | undefined
  readonly #gauges: FederationGauges
  readonly #startedMs: number
  readonly #cancel: (() => void)[] = []

  constructor(options: FederationDiagnosticsOptions, dependencies: FederationDiagnosticsDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    this.#startedWallMs = dependencies.clock.wallMs()
    this.#startedMs = dependencies.clock.nowMs()
    this.#gauges = new FederationGauges(dependencies.metrics)
    this.#replication = new ReplicationDiagnostics(options, dependencies)
  }

  start(): void {
    for (const pool of [this.#dependencies.lan, this.#dependencies.wan]) {
      if (!pool) continue
      this.#cancel.push(
        pool.on((event) => {
          if (event.type === 'mismatch') this.#recordMismatch(event, pool)
          if (event.type === 'member-join') this.#forgetWanKeyMismatches(event.members)
        }),
      )
    }
    const timer = this.#dependencies.clock.every(2_000, () => this.#check())
    this.#cancel.push(
      () => timer.cancel(),
      this.#dependencies.reachability.onChange(() => this.#check()),
    )
  }

  stop(): void {
    for (const cancel of this.#cancel.splice(0)) cancel()
  }

  /**
   * @param stopped - the replication problems of Consul secondaries, by datacenter
   * @param tunnels - the leader's observations
   */
  status(
    stopped?: ReadonlyMap<string, readonly FederationProblem[]>,
    tunnels = this.#dependencies.observeTunnels(),
  ): FederationView {
    const { router, wan, activation, direct, state } = this.#dependencies
    const { datacenter, primaryDatacenter, domain, nodeName } = this.#options
    const expected = activation.isActive ? state.read(readExpectedDatacenters).value : []
    const names = new Set([datacenter, primaryDatacenter, ...expected, ...router.datacenters()])
    // Hide the placeholder that stands for the primary until an invitation is redeemed. Join failures are reported
    // separately.
    names.delete(PLACEHOLDER_PRIMARY_NAME)
    const certificates = this.#dependencies.certificates()
    const withoutExtensions = serversWithout(wan?.members() ?? [], 'hanseExtensions')
    const view: FederationView = {
      Datacenter: datacenter,
      PrimaryDatacenter: primaryDatacenter,
      Domain: domain,
      Node: nodeName,
      ...(direct && activation.isActive && { DirectGossip: direct.requiresTls ? 'tls' : 'udp' }),
      GossipEncrypted: wan?.encrypted ?? this.#dependencies.lan.encrypted,
      Datacenters: [...names].sort().map((name) => this.#datacenter(name, stopped?.get(name) ?? [])),
      Certificates: certificates.map(toCertificateStatus),
      Unknown: this.#dependencies.clock.nowMs() - this.#startedMs < WARM_UP_MS ? ['Problems'] : [],
      Problems: [
        ...this.#generalProblems(),
        ...findUnsupportedReleaseProblems([...this.#dependencies.lan.members(), ...(wan?.members() ?? [])]),
        ...findStaleSidecarProblems(this.#dependencies.state),
        ...findDatacenterIntentionProblems(this.#dependencies.state, withoutExtensions),
        ...findNamespaceWildcardProblems(this.#dependencies.state, withoutExtensions),
        ...findDestinationProblems(this.#dependencies.state, withoutExtensions),
        ...findOlderConsulProblems(this.#dependencies.state, this.#dependencies.consulMembers.list()),
        ...findAmbiguousSettingProblems(this.#dependencies.state),
        ...findCertificateExpiryProblems(certificates, this.#options),
        ...(this.#dependencies.serverProblems?.() ?? []),
      ],
    }
    const whole = withTunnels(view, this.#dependencies.tunnelPlan(), tunnels)
    return { ...whole, Datacenters: whole.Datacenters.map(withUnknownSince) }
  }

  /** Returns why a secondary is degraded; undefined if it is not. */
  degraded(): string | undefined {
    const { datacenter, primaryDatacenter } = this.#options
    if (datacenter === primaryDatacenter) return undefined
    const path = this.#dependencies.reachability.path(primaryDatacenter)
    const why = this.#replication.summary()
    if (why !== undefined && (path?.reachable || this.#dependencies.identity.unacceptedPrimary)) return why
    if (path === undefined || path.reachable) return undefined
    return `primary "${primaryDatacenter}" unreachable since ${stamp(path.sinceWallMs)}`
  }

  /**
   * Drops the WAN pool's key mismatches when another datacenter joins, as after a new invitation. An undecryptable
   * message names no sender, so this may drop the mismatch of a third datacenter, until gossip reports it again.
   */
  #forgetWanKeyMismatches(joined: readonly Member[]): void {
    if (joined.every(({ tags }) => tags.dc === this.#options.datacenter)) return
    for (const [key, { event, pool }] of this.#mismatches)
      if (event.kind === 'encryption-key' && pool === this.#dependencies.wan) this.#mismatches.delete(key)
  }

  #recordMismatch(event: ConfigMismatchEvent, pool: GossipPool): void {
    const key = `${event.kind} ${event.node ?? ''} ${event.address ?? ''}`
    this.#mismatches.set(key, { event, pool, seenMs: this.#dependencies.clock.nowMs() })
    this.#check()
  }

  #generalProblems(): readonly FederationProblem[] {
    const now = this.#dependencies.clock.nowMs()
    const problems = new Map<string, FederationProblem>()
    for (const [key, { event, seenMs }] of this.#mismatches) {
      if (now - seenMs > CONFIG_MISMATCH_TTL_MS) this.#mismatches.delete(key)
      else {
        const problem = this.#fitted(diagnoseConfigMismatch(event, this.#options), datacenterOfMember(event.node))
        problems.set(problem.Code, problem)
      }
    }
    const { direct } = this.#dependencies
    if (direct?.requiresTls && !authenticatesDatacenters(direct.tls())) {
      problems.set('TLS_NOT_VERIFIED', {
        Code: 'TLS_NOT_VERIFIED',
        Message:
          'This server cannot tell which datacenter is calling, so invited and evicted datacenters can get around their limits',
        Hint: `set ${AUTHENTICATING_SETTINGS} in tls.internal_rpc`,
      })
    }
    const twin = this.#duplicateNameProblem()
    if (twin) problems.set(twin.Code, twin)
    return [...problems.values()]
  }

  /** Detects a duplicate datacenter name: a WAN member claims to be in this datacenter but is not in the LAN pool. */
  #duplicateNameProblem(): FederationProblem | undefined {
    const { datacenter } = this.#options
    const ours = new Set(this.#dependencies.lan.members().map((member) => member.tags.id))
    const wanOnly = (this.#dependencies.wan?.members() ?? []).filter((member) => {
      const server = member.status === 'alive' ? parseServerMember(member) : undefined
      return server?.datacenter === datacenter && !ours.has(server.nodeId)
    })
    const nowMs = this.#dependencies.clock.nowMs()
    if (wanOnly.length === 0) this.#wanOnlySinceMs = undefined
    else this.#wanOnlySinceMs ??= nowMs
    // Allow a grace period, because a local server may join the WAN pool slightly before it appears in the LAN pool.
    if (this.#wanOnlySinceMs === undefined || nowMs - this.#wanOnlySinceMs < WAN_ONLY_GRACE_MS) return undefined
    const names = wanOnly
      .map((member) => `"${member.name}" at ${formatHostPort(member.address, member.port)}`)
      .join(', ')
    return {
      Code: 'DATACENTER_NAME_TAKEN',
      Message: `Datacenter name (setting "datacenter"): two datacenters are named "${datacenter}". These servers use this datacenter name in the WAN pool, but are not in this datacenter's LAN pool: ${names}`,
      Hint: 'give each datacenter in the federation a unique name',
    }
  }

  /** Only Hanse datacenters are judged, because the trust record may lack a secondary that runs Consul. */
  #isNonMember(name: string): boolean {
    const { direct, router, state } = this.#dependencies
    const trust = direct && state.read((tx) => tx.federationTrust()).value
    const hanseServers = router.servers(name).filter(({ isHanse }) => isHanse)
    return trust !== undefined && datacentersOutsideRecord(trust, hanseServers).length > 0
  }

  #datacenter(name: string, stopped: readonly FederationProblem[]): DatacenterStatus {
    const { locator, reachability, router, direct, state: stored } = this.#dependencies
    const { datacenter, primaryDatacenter } = this.#options
    const local = name === datacenter
    const path = reachability.path(name)
    const gossip = this.#gossip(name)
    const gateways =
      local && direct
        ? stored.readUntracked(readLocalGatewayStatuses)
        : (local ? locator.local() : locator.all(name)).map((gateway) => this.#gateway(name, gateway))
    const rpcOk = local || (path?.reachable ?? false)
    const silentMs = reachability.silentMs(name)
    const failure = path && !path.reachable ? this.#fitted(this.#failure(name, path), name) : undefined
    const copies = !local && name === primaryDatacenter ? this.#replication.status(rpcOk) : null
    const known = local || router.servers(name).length > 0
    const copying = copies === null ? stopped : this.#replication.list(rpcOk)
    // A datacenter without a live server in gossip is unreachable without any call.
    const isUntried = !local && path === undefined && gossip.Alive > 0
    const types = Object.values(copies ?? {})
    const unreplicated = types.filter(({ LastSuccess }) => LastSuccess === '')
    const isLagUnknown = copies !== null && (types.length === 0 || unreplicated.length > 0)
    const closed = rpcOk ? this.#newConnectionProblems(name) : []
    const hasFault =
      closed.length > 0 ||
      gossip.Failed > 0 ||
      gossip.Alive === 0 ||
      copying.length > 0 ||
      unreplicated.some(({ LastError }) => LastError !== '')
    const ifReachable = hasFault ? 'degraded' : isUntried || isLagUnknown ? 'unknown' : 'ok'
    const state: DatacenterHealthState = rpcOk || isUntried ? ifReachable : 'unreachable'
    return {
      Name: name,
      Primary: name === primaryDatacenter,
      ...(!local && this.#isNonMember(name) && { NonMember: true }),
      Local: local,
      State: state,
      Since: local ? stamp(this.#startedWallMs) : stamp(path?.sinceWallMs),
      Gateways: gateways,
      Gossip: gossip,
      RPC: {
        OK: rpcOk,
        LastSuccessSeconds: local ? 0 : Number.isFinite(silentMs) ? Math.round(silentMs / 100) / 10 : null,
        LastError: path?.reachable ? '' : (path?.lastError ?? ''),
        Since: local ? stamp(this.#startedWallMs) : stamp(path?.sinceWallMs),
      },
      Replication: copies,
      Unknown: [...(isUntried ? ['RPC'] : []), ...(isLagUnknown ? ['Replication'] : [])],
      Problems: [
        ...(failure ? [failure] : this.#unknownDatacenterProblems(name, known, path !== undefined)),
        ...closed,
        ...(local ? [] : this.#accessControl(name)),
        ...(rpcOk || isUntried ? this.#deadServers(name) : []),
        ...copying,
      ],
    }
  }

  /** Reports the closed addresses that calls use. Failing handshakes follow from those, or else have their own cause. */
  #newConnectionProblems(name: string): readonly FederationProblem[] {
    const { locator, addresses, direct } = this.#dependencies
    const used = name === this.#options.datacenter ? locator.local() : locator.published(name)
    const closed = used.flatMap(({ host, port }) => {
      const address = formatHostPort(host, port)
      const health = addresses.health(gatewaysKey(name), address)
      return health.state === 'closed' ? [diagnoseClosedGateway(name, address, health.failure.error)] : []
    })
    const failure = addresses.handshakeFailure(direct ? serversKey(name) : gatewaysKey(name))
    if (!failure || (closed.length > 0 && !direct)) return closed
    return [...closed, diagnoseFailingHandshakes(name, failure, { ...this.#options, isDirect: direct !== undefined })]
  }

  #fitted(problem: FederationProblem, peer: string | undefined): FederationProblem {
    const trust = this.#dependencies.state.read((tx) => tx.federationTrust()).value
    return withMemberHint(problem, peer, trust, this.#options)
  }

  #failure(name: string, path: DatacenterReachability): FederationProblem {
    const { lastErrorCode, lastError, lastGateway, lastSuccessMs } = path
    const { datacenter, primaryDatacenter } = this.#options
    const { locator, reachability, direct } = this.#dependencies
    const isAt = ({ host, port }: MeshGatewayAddress) => formatHostPort(host, port) === lastGateway
    const through = locator.local().some(isAt) && !locator.of(name).some(isAt) && !reachability.gateway(lastGateway)
    const problem = diagnoseDialFailure(
      lastErrorCode,
      lastError,
      name,
      { ...this.#options, isDirect: direct !== undefined },
      through ? lastGateway : undefined,
      lastGateway,
    )
    // The primary learns a secondary's gateways only from a connection that the secondary has opened.
    const isOneWay =
      datacenter === primaryDatacenter && !direct && lastSuccessMs === undefined && locator.of(name).length > 0
    return isOneWay ? withOneWayHint(problem, name) : problem
  }

  /** Reports a datacenter's failed servers. Uses the LAN pool for local servers and the WAN pool for remote servers. */
  #deadServers(name: string): readonly FederationProblem[] {
    const { lan, wan } = this.#dependencies
    const members = (name === this.#options.datacenter ? lan : wan)?.members() ?? []
    const dead = members.flatMap((member) => {
      const server = member.status === 'failed' ? parseServerMember(member) : undefined
      return server?.datacenter === name
        ? [{ node: server.node, address: formatHostPort(server.address, server.rpcPort) }]
        : []
    })
    return dead.length === 0 ? [] : [diagnoseFailedServers(name, dead)]
  }

  /**
   * Reports a datacenter whose ACL setting differs from this datacenter's. Servers advertise in their gossip tags
   * whether ACLs are enabled, and the setting must be the same in all datacenters.
   */
  #accessControl(name: string): readonly FederationProblem[] {
    const { acls } = this.#options
    const differs = (this.#dependencies.wan?.members() ?? []).some((member) => {
      const server = member.status === 'alive' ? parseServerMember(member) : undefined
      return server?.datacenter === name && server.acls === !acls
    })
    return differs ? [diagnoseAclEnabledMismatch(name, acls, this.#options)] : []
  }

  /** Reports a datacenter that is not in the WAN pool and has never been dialed. */
  #unknownDatacenterProblems(name: string, known: boolean, dialled: boolean): readonly FederationProblem[] {
    if (known || dialled) return []
    const isDirect = this.#dependencies.direct !== undefined
    return [
      {
        Code: 'DATACENTER_UNKNOWN',
        Message: `Datacenter "${name}": none of its servers is in the WAN pool`,
        Hint:
          name === this.#options.primaryDatacenter
            ? `check that ${isDirect ? '"retry_join_wan" lists the servers' : '"primary_gateways" lists the mesh gateways'} of "${name}"`
            : `start its servers${isDirect ? '' : ' and mesh gateways'}, and check its own status. If it is gone for good, run in a Hanse primary: hanse federation evict ${name}`,
      },
    ]
  }

  /** Returns a gateway's status. A local gateway only has to respond; a remote one must also route to a server. */
  #gateway(datacenter: string, gateway: MeshGatewayAddress): GatewayConnectionStatus {
    const { reachability, addresses, isStateCurrent } = this.#dependencies
    const address = formatHostPort(gateway.host, gateway.port)
    const route = gateway.source === 'local' ? undefined : reachability.route(datacenter, address)
    const probed = addresses.health(gatewaysKey(datacenter), address)
    const closed = probed.state === 'closed' ? probed.failure : undefined
    const error = closed?.error ?? reachability.gateway(address)?.error ?? route?.error ?? ''
    // The health that a datacenter has published, like an earlier dial, counts only while that datacenter responds.
    // It may respond through another gateway, so its federation state must be current too.
    const isCurrent = reachability.path(datacenter)?.reachable && isStateCurrent(datacenter)
    const isVouched = isCurrent && (gateway.source !== 'configured' || route?.answered)
    const Healthy = error === '' && probed.state === 'healthy' && (gateway.source === 'local' || isVouched === true)
    const Unknown = Healthy || error !== '' ? [] : ['Healthy']
    const LastError = error || (probed.failure?.error ?? '')
    return { Address: address, Healthy, Source: gateway.source, LastError, Unknown }
  }

  #gossip(name: string): DatacenterStatus['Gossip'] {
    const members = (this.#dependencies.wan ?? this.#dependencies.lan)
      .members()
      .filter((member) => member.tags.dc === name)
    const count = (...statuses: string[]) => members.filter((member) => statuses.includes(member.status)).length
    return { Alive: count('alive', 'leaving'), Failed: count('failed'), Left: count('left') }
  }

  #sinceMs(datacenter: string): number {
    const { reachability, clock } = this.#dependencies
    return clock.wallMs() - (reachability.path(datacenter)?.sinceWallMs ?? this.#startedWallMs)
  }

  /**
   * Whether a problem is expected to clear while a datacenter joins. This never applies to the primary, which exists
   * before any secondary joins.
   */
  #isJoining(datacenter: string, { Code }: FederationProblem): boolean {
    const hasAnswered = this.#dependencies.reachability.path(datacenter)?.lastSuccessMs !== undefined
    const mayJoin = datacenter !== this.#options.primaryDatacenter && !hasAnswered && JOINING_PROBLEMS.has(Code)
    return mayJoin && this.#sinceMs(datacenter) < JOIN_GRACE_MS
  }

  #check(): void {
    const status = this.status()
    this.#dependencies.onCheck(status)
    this.#gauges.publish(status, {
      isDegraded: this.degraded() !== undefined,
      isPrimaryReplaced: this.#dependencies.identity.unacceptedPrimary !== undefined,
    })
    const { state, clock, addresses } = this.#dependencies
    state.read((tx) => this.#gauges.addPeerings(tx, clock.wallMs(), addresses))
    const now = clock.nowMs()
    const lasting = status.Datacenters.filter(({ Name }) => this.#sinceMs(Name) >= LOG_AFTER_MS).flatMap(
      ({ Name, Problems }) =>
        Problems.map((problem) => ({ problem, level: this.#isJoining(Name, problem) ? 'info' : 'error' }) as const),
    )
    const general = status.Problems.map((problem) => ({ problem, level: 'error' }) as const)
    for (const { problem, level } of [...general, ...lasting]) {
      const key = `${level} ${problem.Code} ${problem.Message.slice(0, 120)}`
      const last = this.#logged.get(key)
      if (last !== undefined && now - last < LOG_REPEAT_MS) continue
      this.#logged.set(key, now)
      this.#dependencies.log[level](problem.Message, { code: problem.Code, remedy: problem.Hint })
    }
  }
}
