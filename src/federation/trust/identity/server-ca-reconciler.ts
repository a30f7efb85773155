/**
 * Reconciles the trust record's list of server CAs, which verify connections between datacenters. Runs on the leader of
 * the primary.
 *
 * A new CA is staged when the `federation.server_ca` files change, when a promoted primary lacks the current CA's key,
 * or when a generated CA nears expiry. As in a rotation, the new CA is then activated and the old CAs are removed.
 */

import { DAY_MS, HOUR_MS } from '#base'
import { activeFederationMembers, findActiveFederationMember } from '#ca'
import type { BlockingDatacenter, FederationTrust, ServerCA } from '#codec'
import { readDivergences, type WriteTx } from '#state'
import type { FederationProblem } from '../../status/status.ts'
import { type MemberWaitOptions, membersIgnoringTrust } from '../blocking-datacenters.ts'
import {
  errorToFederationProblem,
  type FederationJoinContext,
  readState,
  recordLeaderTaskProblem,
} from '../join/context.ts'
import { joinError } from '../join/errors.ts'
import { runningRotation, unfinishedRotationTargets } from '../rotation/rotation-record.ts'
import {
  activateServerCa,
  chainsToTlsCa,
  findStagedServerCa,
  generateServerCa,
  type SigningCa,
  serverCaListFromTlsConfig,
  stageServerCa,
  updateServerCaList,
} from './server-cas.ts'
import { findServerNameProblem, parseFirstCertificate } from './server-certificates.ts'
import {
  readActiveServerCa,
  readActiveServerCaWithKey,
  readIssuedWanCertificate,
  SERVER_CA_KEY_SECRET_PREFIX,
} from './stored-identity.ts'

/** A generated CA gets a successor this long before it expires. */
const SUCCESSOR_LEAD_MS = 180 * DAY_MS
/**
 * Once a member's certificate has less than this time left, the primary activates the staged CA without waiting for
 * unreachable members. Applies if the primary lacks the active CA's key, and so cannot renew certificates.
 */
const FORCED_ACTIVATION_MARGIN_MS = 7 * DAY_MS
const TASK = 'reading federation.server_ca'

/**
 * Returns the members that do not trust a CA yet. By default this includes a former primary that was replaced while
 * unreachable (`Lost`). If the other members switched to a CA that the former primary does not trust, the former
 * primary could never connect to them and learn that it was replaced.
 */
export function membersNotTrustingCa(
  { core }: FederationJoinContext,
  id: string,
  includeLost = true,
): readonly BlockingDatacenter[] {
  return core.waitingFor(
    (server) => (server.TrustedServerCAs?.includes(id) ? undefined : 'does not trust the new server CA yet'),
    { includeLost },
  )
}

/** Returns the members whose servers do not yet present a primary-issued certificate from the CA with this ID. */
export function membersNotUsingCa(
  { core }: FederationJoinContext,
  id: string,
  options?: MemberWaitOptions,
): readonly BlockingDatacenter[] {
  return core.waitingFor(
    ({ ServerCAID, CertificateMemberID }) =>
      ServerCAID === id && CertificateMemberID !== '' ? undefined : 'has no certificate from the new CA yet',
    options,
  )
}

/**
 * Returns a status problem for each member that blocks the activation of a staged CA. Empty during a rotation, which
 * reports its own blockers.
 */
export function findCaActivationProblems(context: FederationJoinContext): readonly FederationProblem[] {
  const trust = context.core.record()
  const staged = context.core.isPrimary && !runningRotation(trust) ? findStagedServerCa(trust) : undefined
  return (staged ? membersNotTrustingCa(context, staged.ID) : []).map(({ Datacenter: datacenter, Reason: reason }) =>
    errorToFederationProblem(joinError('SERVER_CA_PENDING', { datacenter, reason })),
  )
}

export class ServerCaReconciler {
  readonly #context: FederationJoinContext
  #last: Promise<unknown> = Promise.resolve()

  constructor(context: FederationJoinContext) {
    this.#context = context
  }

  /**
   * Stages, activates and removes CAs as needed. Runs are serialized, because each acts on state that it read earlier.
   */
  reconcile(): Promise<void> {
    const run = this.#last.then(() => this.#reconcile())
    this.#last = run.catch(() => undefined)
    return run
  }

  /**
   * Lets a promoted primary sign an invitation: activates its staged CA if that waits only for the invitee, for lost
   * primaries and for outdated members. Those need an invitation themselves.
   */
  async activateForInvitation(invitee: string): Promise<void> {
    const context = this.#context
    const staged = findStagedServerCa(context.core.record())
    if (!staged || readState(context, readActiveServerCaWithKey)) return
    const excused = [invitee, ...readState(context, readDivergences).map(({ datacenter }) => datacenter)]
    // Two members that are locked out at unknown addresses must not block each other's invitation.
    const isRepair = findActiveFederationMember(context.core.record(), invitee) !== undefined
    const isAway = (name: string) => !context.core.view.serversOf(name).some(({ status }) => status === 'alive')
    const blocks = ({ Datacenter }: BlockingDatacenter) =>
      !excused.includes(Datacenter) && !(isRepair && isAway(Datacenter))
    if (membersNotTrustingCa(context, staged.ID, false).some(blocks)) return
    await this.#write((tx) => {
      if (tx.trustSecrets.get(SERVER_CA_KEY_SECRET_PREFIX + staged.ID) !== undefined)
        activateServerCa(tx, staged.ID, false)
    })
  }

  /** Clears any reported problem with the `federation.server_ca` files, which a former primary no longer reads. */
  clearFileProblem(): Promise<void> {
    return recordLeaderTaskProblem(this.#context, TASK, undefined)
  }

  async #reconcile(): Promise<void> {
    const { core } = this.#context
    if (core.record()?.Primary !== core.datacenter) return
    const files = await this.#readFiles()
    if (files) await this.#stage(files)
    if (unfinishedRotationTargets(runningRotation(core.record())).includes('server-ca')) {
      // Do not change the CA list while a rotation is pending, unless the primary cannot sign at all. The rotation may
      // spend a long time on its other targets, and members must be able to renew their certificates meanwhile.
      if (readState(this.#context, readActiveServerCaWithKey)) return
    }
    if (!this.#context.caFiles && this.#needsSuccessor()) await this.#stage(generateServerCa(core.dependencies))
    await this.#syncTlsCas()
    await this.#activate()
    await this.#withdraw()
  }

  get #tlsCaPem(): string {
    return this.#context.local()?.caPem ?? ''
  }

  /** Runs `work` in a transaction, unless the primary or the CA list has changed since this call began. */
  async #write(work: (tx: WriteTx) => void): Promise<void> {
    const { core } = this.#context
    const listOf = (trust: FederationTrust | undefined) => JSON.stringify([trust?.Primary, trust?.ServerCAs])
    const seen = listOf(core.record())
    await core.dependencies.state.write((tx) => {
      if (listOf(tx.federationTrust()) === seen) work(tx)
    })
  }

  async #readFiles(): Promise<SigningCa | undefined> {
    const { caFiles } = this.#context
    try {
      const ca = await caFiles?.read()
      const reason = ca && this.#conflictOf(ca)
      if (reason !== undefined) throw joinError('SERVER_CA_UNUSABLE', { source: caFiles?.certFile ?? '', reason })
      await recordLeaderTaskProblem(this.#context, TASK, undefined)
      return ca
    } catch (error) {
      if (!joinError.is(error, 'SERVER_CA_UNUSABLE')) throw error
      await recordLeaderTaskProblem(this.#context, TASK, error)
      return undefined
    }
  }

  #conflictOf(ca: SigningCa): string | undefined {
    const listed = this.#context.core.record()?.ServerCAs ?? []
    const offered = parseFirstCertificate(ca.certPem)
    const same = listed.find(({ ID }) => ID === ca.id)
    if (same && parseFirstCertificate(same.CertPEM).subject !== offered.subject) {
      return 'it has the same key as a trusted CA but a different subject, so existing certificates would stop verifying'
    }
    // Reject an older CA, so that a new leader with outdated files cannot restore a CA that was replaced.
    const newest = listed.findLast(({ Source }) => Source === 'files')
    const isOlder = newest && offered.validFromDate < parseFirstCertificate(newest.CertPEM).validFromDate
    if (isOlder) return 'it is older than the CA that these files previously contained'
    if (same?.CertPEM === ca.certPem) return undefined
    // Members without a trust report, such as Consul datacenters, request no certificates.
    const { core, domain } = this.#context
    const unsupported = new Set(core.unsupportedMembers().map(({ Datacenter }) => Datacenter))
    return activeFederationMembers(core.record())
      .filter(({ Datacenter }) => !unsupported.has(Datacenter))
      .map(({ Datacenter }) => findServerNameProblem(ca.certPem, Datacenter, domain))
      .find((problem) => problem !== undefined)
  }

  async #stage(ca: SigningCa): Promise<void> {
    const isCurrent = readState(this.#context, (tx) => {
      const last = tx.federationTrust()?.ServerCAs?.at(-1)
      const hasKey = tx.trustSecrets.get(SERVER_CA_KEY_SECRET_PREFIX + ca.id) !== undefined
      return hasKey && last?.CertPEM === ca.certPem && last.Source === ca.source
    })
    if (isCurrent) return
    await this.#write((tx) => stageServerCa(tx, ca, this.#tlsCaPem))
    this.#context.core.dependencies.log.info('distributing a new server CA', { id: ca.id, source: ca.source })
  }

  #needsSuccessor(): boolean {
    const nowMs = this.#context.core.dependencies.clock.wallMs()
    return readState(this.#context, (tx) => {
      const last = tx.federationTrust()?.ServerCAs?.at(-1)
      if (!last) return false
      if (tx.trustSecrets.get(SERVER_CA_KEY_SECRET_PREFIX + last.ID) === undefined) return true
      return parseFirstCertificate(last.CertPEM).validToDate.getTime() - nowMs < SUCCESSOR_LEAD_MS
    })
  }

  /**
   * Copies changes of the CA in the primary's `tls` settings to the trust record. Operators can replace that CA
   * manually as long as the primary's WAN certificate comes from it.
   */
  async #syncTlsCas(): Promise<void> {
    const listed = this.#context.core.record()?.ServerCAs ?? []
    if (
      listed.length === 0 ||
      listed.some(({ Exclusive }) => Exclusive) ||
      readState(this.#context, readIssuedWanCertificate)
    )
      return
    const others = listed.filter(({ Source }) => Source !== 'tls')
    const wanted = serverCaListFromTlsConfig(this.#tlsCaPem).filter((ca) => !others.some(({ ID }) => ID === ca.ID))
    const pemOf = (cas: readonly ServerCA[]) => cas.map(({ CertPEM }) => CertPEM).join()
    if (pemOf([...wanted, ...others]) === pemOf(listed)) return
    await this.#write((tx) => updateServerCaList(tx, () => [...wanted, ...others]))
  }

  async #activate(): Promise<void> {
    const { core } = this.#context
    const staged = findStagedServerCa(core.record())
    const next = staged ?? readState(this.#context, readActiveServerCa)
    if (!next || (!staged && (next.Exclusive || next.Source !== 'files'))) return
    if (readState(this.#context, (tx) => tx.trustSecrets.get(SERVER_CA_KEY_SECRET_PREFIX + next.ID)) === undefined)
      return
    const waits = membersNotTrustingCa(this.#context, next.ID)
    // An operator-supplied CA becomes exclusive (mandatory for all members) as soon as all members trust it.
    const exclusive = next.Source === 'files' && waits.length === 0
    if (staged ? !this.#mayActivate(staged, waits) : !exclusive) return
    await this.#write((tx) => activateServerCa(tx, next.ID, exclusive))
  }

  #mayActivate(staged: ServerCA, waits: readonly BlockingDatacenter[]): boolean {
    const { core } = this.#context
    const signer = readState(this.#context, readActiveServerCaWithKey)
    // The first CA can be activated immediately: no member has a primary-issued certificate to replace yet, so
    // unreachable members can still verify their peers.
    if (!readState(this.#context, readActiveServerCa)) return true
    const unsupported = membersIgnoringTrust(core.view)
    const isCovered = chainsToTlsCa(staged.CertPEM, this.#tlsCaPem)
    if (waits.every(({ Datacenter }) => isCovered && unsupported.has(Datacenter))) return true
    const waited = new Set(waits.map(({ Datacenter }) => Datacenter))
    const expiries = signer
      ? [parseFirstCertificate(signer.certPem).validToDate.getTime()]
      : activeFederationMembers(core.record())
          .filter(({ Datacenter }) => !waited.has(Datacenter))
          .flatMap(({ Datacenter }) => core.reportOf(Datacenter)?.Servers ?? [])
          .filter(({ CertificateMemberID }) => CertificateMemberID !== '')
          .map(({ CertificateNotAfter }) => Date.parse(CertificateNotAfter))
    const marginMs = signer ? DAY_MS : FORCED_ACTIVATION_MARGIN_MS
    const nowMs = core.dependencies.clock.wallMs()
    const leftMs = Math.min(...expiries) - nowMs
    // If the expiry times come from members' reports, unreachable members first get half of the remaining time.
    // Otherwise one false report could lock them out at once.
    const ageMs = nowMs - parseFirstCertificate(staged.CertPEM).validFromDate.getTime()
    return leftMs < marginMs && (signer !== undefined || ageMs > Math.max(leftMs, HOUR_MS))
  }

  async #withdraw(): Promise<void> {
    const { core } = this.#context
    const listed = core.record()?.ServerCAs ?? []
    const at = listed.findIndex(({ Active }) => Active)
    const active = listed[at]
    if (!active) return
    const old = new Set(
      listed.flatMap(({ ID, Source }, index) => (index < at && (active.Exclusive || Source !== 'tls') ? [ID] : [])),
    )
    if (old.size === 0) return
    const waits = core.waitingFor(
      ({ ServerCAID, TrustedServerCAs }) =>
        old.has(ServerCAID) || !TrustedServerCAs?.includes(active.ID) ? 'uses an old CA' : undefined,
      { includeLost: true },
    )
    // Members that cannot send reports use a certificate from the `tls` CA. That CA is removed only if the active CA is
    // exclusive, so only then do those members block the removal.
    const unsupported = membersIgnoringTrust(core.view)
    if (waits.some(({ Datacenter }) => active.Exclusive || !unsupported.has(Datacenter))) return
    await this.#write((tx) => updateServerCaList(tx, (cas) => cas.filter(({ ID }) => !old.has(ID))))
    core.dependencies.log.info('removed old server CAs', { ids: [...old].join() })
  }
}
