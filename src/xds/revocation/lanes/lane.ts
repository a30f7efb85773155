/**
 * One lane: the callers that it admitted, whether new intentions revoke it, and the timing of its closing. Pure: time
 * is an argument.
 */
import {
  DEFAULT_NAMESPACE,
  foldCase,
  intentionPatternCovers,
  internString,
  isWildcardName,
  MINUTE_MS,
  matchingIntentionPatterns,
} from '#base'
import type { KnownCallers } from '#mesh'
import { isCallerRegistered } from '#proxy-watch'
import type { Cluster } from '../../resources/kinds.ts'
import { canBeRenamed, isCoveredByAliases, type RemainingNames, reviewAliases } from './caller-aliases.ts'
import { buildCallerTable, type CallerTable, lookUpCaller, sourcesIn } from './caller-table.ts'
import { coversGrant, type Grant, type Grants, OTHERS } from './grants.ts'
import { encodeLaneRecord, type LaneRecord } from './lane-record.ts'

/** Envoy's default drain time, after which a removed filter chain has no connections. */
export const DRAIN_MS = 600_000
/**
 * How long a lane's caller must be gone from the catalog before the lane drains. A server cannot see a lane's
 * connections, so this must outlast a pod's shutdown and the new registrations after a restore.
 */
export const ABANDONED_MS = 30 * MINUTE_MS
/** Abandoned lanes drain together, because Envoy keeps a copy of the listener for ten minutes after each change. */
const DRAIN_BATCH_MS = 2 * MINUTE_MS
/** How long a new lane needs to pass a health check. Envoy closes connections only when a healthy host fails. */
const FIRST_CHECK_MS = 1_000
/** How long short requests get to finish, because a revoked L7 lane may also carry requests that are still allowed. */
const REQUEST_GRACE_MS = 200
/**
 * How long a revoked lane's health check fails, passes, and fails again, each counted from Envoy's ACK. The second
 * round is for an Envoy that was too busy to see the first transition.
 */
export const ROUNDS_MS = [2_000, 1_500, 2_000]

/**
 * Why a lane's caller has lost access: by a real denial, a removed migration alias that admitted more callers than
 * its main name, a new default policy, or the end of audit mode. `sharedAudit` is the latter in a lane that a covered
 * caller may have used while its first pod started.
 */
export type Loss = 'denied' | 'alias' | 'default' | 'audit' | 'sharedAudit'

/** Selects callers. */
export type CallerPredicate = (datacenter: string, source: string) => boolean

/** The inputs of a lane's review, other than the intentions. */
export interface ReviewContext {
  readonly known: KnownCallers
  /** Whether the lane's callers may have two names now. */
  readonly isMigrating: boolean
  /** The names that callers have, unless they are migrating. */
  readonly names: RemainingNames
  /** The lane of each caller's new connections. */
  readonly routes?: CallerTable<string>
  /** Selects the callers whose first pod has just registered. */
  readonly isNew?: CallerPredicate
}

/** A lane of one Envoy. */
export class Lane {
  /** The name of the lane's cluster and filter chain. */
  readonly name: string
  readonly serial: number
  record: LaneRecord
  /** The settings that the lane's cluster is built from; undefined if only an earlier server knew them. */
  template: Cluster | undefined
  /** Whether Envoy can use the lane's cluster. It reports its clusters only once none is warming. */
  isWarm: boolean
  /** False while interim routes avoid the new lane, so that the listener changes only once. */
  hasChain: boolean
  #version: string
  /** The record that `#version` encodes. */
  #versioned: LaneRecord | undefined
  /** The lane's source and its wildcards, as far as the catalog has listed them. A caller need not be registered. */
  #listed: readonly string[] = []
  #abandoned: { untilMs?: number } | undefined
  #ackedMs: number | undefined
  #drainEndMs: number | undefined
  /** The index into ROUNDS_MS. */
  #round = -1
  #roundEndMs: number | undefined

  constructor(name: string, serial: number, record: LaneRecord, resumedVersion = '') {
    this.name = name
    this.serial = serial
    this.record = record
    this.isWarm = resumedVersion !== ''
    this.hasChain = this.isWarm
    this.#version = resumedVersion
    if (resumedVersion) this.#listed = matchingIntentionPatterns(record.source).filter(isWildcardName)
  }

  /** The cluster's xDS version. A cluster with unknown settings keeps its version, so that it is never sent. */
  get version(): string {
    if (this.template && this.#versioned !== this.record) {
      this.#version = encodeLaneRecord(this.record)
      this.#versioned = this.record
    }
    return this.#version
  }

  /** Whether the lane's health check must fail now. */
  get isFailing(): boolean {
    return this.#round % 2 === 0
  }

  /** Whether the lane's connections are closed, so that its cluster can be removed. */
  get isClosed(): boolean {
    return this.#round >= ROUNDS_MS.length
  }

  /** Whether the lane has no deadline while its port exists. An abandoned lane may be removed late. */
  get isAtRest(): boolean {
    return this.record.state === 'open' && !this.record.aliases
  }

  /** Stops the lane from taking new connections. */
  retire(state: 'draining' | 'revoked'): void {
    if (this.record.state !== 'revoked') this.record = { ...this.record, state }
  }

  /**
   * Notes whether the lane's callers have left the catalog.
   *
   * @param isSpare - whether neither an intention nor a known caller asks for the lane
   */
  followCatalog(known: KnownCallers, isSpare: boolean): void {
    const { datacenter, source, aliases } = this.record
    const isRegistered = (pattern: string) => isCallerRegistered(known, datacenter, pattern)
    // map() also drops the spare capacity that filter() leaves.
    if (this.#listed[0] !== source)
      this.#listed = matchingIntentionPatterns(source)
        .filter((each) => this.#listed.includes(each) || isRegistered(each))
        .map(internString)
    // The callers of a lane from a name migration are registered under other names.
    const canLeave = isSpare && !aliases && datacenter !== OTHERS
    const hasLeft = canLeave && this.#listed.some((each) => isRegistered(each) === false)
    this.#abandoned = hasLeft ? (this.#abandoned ?? {}) : undefined
  }

  /**
   * Records the current grants of the callers that the lane admitted before or admits now.
   *
   * @returns the reasons for which admitted callers have lost access
   */
  review(grants: Grants, { known, isMigrating, names, routes = new Map(), isNew }: ReviewContext): ReadonlySet<Loss> {
    const { admitted: before, datacenter: own, source: pattern } = this.record
    const losses = new Set<Loss>()
    const covered = new Set<'here' | 'moved'>()
    const endsMigration = !isMigrating && this.record.aliases?.isMigrating === true
    let learnsAliases = isMigrating || endsMigration
    // Each namespace's lane sees the sources of all others, and a prefix rules those out cheaply. Flat names have none.
    const folded = foldCase(pattern)
    const prefix = folded.startsWith(DEFAULT_NAMESPACE) ? '' : folded.slice(0, -1)
    const isInside = (source: string) =>
      source === pattern || (source.startsWith(prefix) && intentionPatternCovers(pattern, source))
    const admitted = buildCallerTable(
      own === OTHERS ? [OTHERS, ...grants.datacenters, ...before.keys(), ...routes.keys()] : [own],
      (datacenter) =>
        pattern.endsWith(OTHERS)
          ? [pattern, ...grants.sources, ...sourcesIn(before, datacenter), ...sourcesIn(routes, datacenter)].filter(
              isInside,
            )
          : [pattern],
      (datacenter, source): Grant | null => {
        const old = lookUpCaller(before, datacenter, source)
        const isRouted = lookUpCaller(routes, datacenter, source) === this.name
        if (!old && !isRouted) return null
        const now = grants.of(datacenter, source)
        if (!old) return now
        if (now && coversGrant(now, old)) {
          const hasMoved = !isRouted && (old[0] === 'moved' || (old[0] === 'audit' && isNew?.(datacenter, source)))
          if (now[0] !== 'audit') covered.add(hasMoved ? 'moved' : 'here')
          return hasMoved && grants.isAudited ? ['moved', now[1]] : now
        }
        const loss = lossOf(old, grants, datacenter, source)
        const isRenamable = loss === 'alias' && canBeRenamed(source, names)
        if (old[0] === 'renamed' && (isRenamable || (loss === 'alias' && isMigrating))) return old
        if (isRenamable && isCoveredByAliases(grants, known, [datacenter, source], old)) {
          learnsAliases = true
          return ['renamed', old[1]]
        }
        losses.add(loss)
        return old
      },
    )
    if (admitted !== before) this.record = { ...this.record, admitted }
    if (this.record.aliases || learnsAliases) {
      const catalog = learnsAliases ? known : undefined
      const { callers, lost } = reviewAliases(this.record, grants, catalog, names, isMigrating)
      this.record = { ...this.record, aliases: { callers, heir: this.record.aliases?.heir, isMigrating } }
      for (const { grant, datacenter, source } of lost) losses.add(lossOf(grant, grants, datacenter, source))
    }
    // The end of audit mode must not close the connections that a caller opened here before it got its intention.
    if (covered.size > 0 && losses.delete('audit') && !covered.has('here')) losses.add('sharedAudit')
    return losses
  }

  /**
   * Advances the lane's closing. Call it only while Envoy has ACKed the current listeners and routes.
   *
   * @param hasPort - whether the lane's port still exists
   * @returns when to step again
   */
  step(nowMs: number, hasPort: boolean): number | undefined {
    this.#ackedMs ??= nowMs
    if (this.record.state === 'open' && hasPort && this.#abandoned) {
      this.#abandoned.untilMs ??= Math.ceil((nowMs + ABANDONED_MS) / DRAIN_BATCH_MS) * DRAIN_BATCH_MS
      if (nowMs >= this.#abandoned.untilMs) this.retire('draining')
    }
    if (this.record.state !== 'revoked') {
      const isDraining = this.record.state === 'draining' || !hasPort
      this.#drainEndMs = isDraining ? (this.#drainEndMs ?? nowMs + DRAIN_MS) : undefined
      if (nowMs < (this.#drainEndMs ?? Infinity)) return this.#drainEndMs ?? this.#abandoned?.untilMs
      this.retire('revoked')
    }
    const graceMs = Math.max(this.record.isL7 ? REQUEST_GRACE_MS : 0, this.#ackedMs + FIRST_CHECK_MS - nowMs)
    this.#roundEndMs ??= nowMs + (ROUNDS_MS[this.#round] ?? graceMs)
    if (nowMs >= this.#roundEndMs) {
      this.#round++
      this.#roundEndMs = undefined
    }
    return this.#roundEndMs
  }
}

/** Tells why a caller no longer has a grant. */
function lossOf([old]: Grant, grants: Grants, datacenter: string, source: string): Loss {
  const basis = old === 'moved' ? 'audit' : old === 'renamed' ? 'alias' : old
  if ((basis === 'default' || basis === 'audit') && grants.isByDefault(datacenter, source)) return basis
  return basis === 'alias' && !grants.isByName(datacenter, source) ? 'alias' : 'denied'
}
