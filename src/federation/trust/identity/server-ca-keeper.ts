/**
 * Keeps the list of server CAs in step with its sources. Runs on the leader of the primary.
 *
 * It stages the CA of `federation.server_ca` when the files change, and generates a CA when a promoted primary lacks
 * the key or a generated CA nears its end. It then activates that CA and withdraws the old ones, as a rotation does.
 */
import { activeMembers } from '#ca'
import type { FederationTrust, RotationWait, ServerCA } from '#codec'
import type { WriteTx } from '#state'
import type { FederationProblem } from '../../status/status.ts'
import { type JoinContext, problemOf, read, recordProblem } from '../join/context.ts'
import { joinError } from '../join/errors.ts'
import { runningRotation, unfinishedTargets } from '../rotation/rotation-record.ts'
import type { WaitOptions } from '../waits.ts'
import {
  activateServerCa,
  generateServerCa,
  isUnderTlsCa,
  type SigningCa,
  stagedServerCa,
  stageServerCa,
  tlsServerCas,
  updateServerCas,
} from './server-cas.ts'
import { DAY_MS, firstCertificate } from './server-certificates.ts'
import { activeServerCa, CA_KEY_PREFIX, issuedIdentity, serverSigner } from './stored-identity.ts'

/** A generated CA gets a successor this long before it expires. */
const SUCCESSOR_LEAD_MS = 180 * DAY_MS
/** Once the active CA cannot sign for long, a member that is away delays its successor only until this is left. */
const LAST_RESORT_MS = 7 * DAY_MS
const TASK = 'reading federation.server_ca'

/**
 * Returns the members that do not trust a CA yet. That includes a lost primary: once the others present certificates
 * from a CA that it does not know, it cannot connect to learn that it was replaced.
 */
export function waitingToTrust({ core }: JoinContext, id: string, includeLost = true): readonly RotationWait[] {
  return core.waitingFor(
    (server) => (server.TrustedServerCAs?.includes(id) ? undefined : 'does not trust the new CA of the servers yet'),
    { includeLost },
  )
}

/** Returns the members that do not present a certificate that the primary has issued from a CA yet. */
export function waitingToPresent({ core }: JoinContext, id: string, options?: WaitOptions): readonly RotationWait[] {
  return core.waitingFor(
    ({ ServerCAID, CertificateMemberID }) =>
      ServerCAID === id && CertificateMemberID !== '' ? undefined : 'has no certificate from the new CA yet',
    options,
  )
}

/** Returns why a staged CA is not active yet. A rotation reports that itself. */
export function pendingCaProblems(context: JoinContext): readonly FederationProblem[] {
  const trust = context.core.record()
  const staged = context.core.isPrimary && !runningRotation(trust) ? stagedServerCa(trust) : undefined
  return (staged ? waitingToTrust(context, staged.ID) : []).map(({ Datacenter: datacenter, Reason: reason }) =>
    problemOf(joinError('SERVER_CA_PENDING', { datacenter, reason })),
  )
}

export class ServerCaKeeper {
  readonly #context: JoinContext
  #last: Promise<unknown> = Promise.resolve()

  constructor(context: JoinContext) {
    this.#context = context
  }

  /** Takes the steps that are possible now. Runs never overlap, because each decides on what it read earlier. */
  reconcile(): Promise<void> {
    const run = this.#last.then(() => this.#reconcile())
    this.#last = run.catch(() => undefined)
    return run
  }

  /** Clears the problem of a former primary, which no longer reads its files. */
  forgetFiles(): Promise<void> {
    return recordProblem(this.#context, TASK, undefined)
  }

  async #reconcile(): Promise<void> {
    const { core } = this.#context
    if (core.record()?.Primary !== core.datacenter) return
    const files = await this.#readFiles()
    if (files) await this.#stage(files)
    if (unfinishedTargets(runningRotation(core.record())).includes('server-ca')) {
      // The rotation takes the steps. Its earlier targets can wait for long, though, and members must renew meanwhile.
      if (read(this.#context, serverSigner)) return
    }
    if (!this.#context.caFiles && this.#needsSuccessor()) await this.#stage(generateServerCa(core.dependencies))
    await this.#followTlsCas()
    await this.#activate()
    await this.#withdraw()
  }

  get #tlsCaPem(): string {
    return this.#context.local()?.caPem ?? ''
  }

  /** Writes only if the list is still the one that the caller has looked at. */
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
      await recordProblem(this.#context, TASK, undefined)
      return ca
    } catch (error) {
      if (!joinError.is(error, 'SERVER_CA_UNUSABLE')) throw error
      await recordProblem(this.#context, TASK, error)
      return undefined
    }
  }

  #conflictOf(ca: SigningCa): string | undefined {
    const listed = this.#context.core.record()?.ServerCAs ?? []
    const offered = firstCertificate(ca.certPem)
    const same = listed.find(({ ID }) => ID === ca.id)
    if (same && firstCertificate(same.CertPEM).subject !== offered.subject) {
      return 'it has the key of a trusted CA but another subject, so existing certificates would stop verifying'
    }
    // A new leader can have files that were not updated, and must not bring back a CA that was replaced.
    const newest = listed.findLast(({ Source }) => Source === 'files')
    const isOlder = newest && offered.validFromDate < firstCertificate(newest.CertPEM).validFromDate
    return isOlder ? 'it is older than the CA that was read from these files before' : undefined
  }

  async #stage(ca: SigningCa): Promise<void> {
    const isCurrent = read(this.#context, (tx) => {
      const last = tx.federationTrust()?.ServerCAs?.at(-1)
      const hasKey = tx.trustSecrets.get(CA_KEY_PREFIX + ca.id) !== undefined
      return hasKey && last?.CertPEM === ca.certPem && last.Source === ca.source
    })
    if (isCurrent) return
    await this.#write((tx) => stageServerCa(tx, ca, this.#tlsCaPem))
    this.#context.core.dependencies.log.info('distributing a CA of the servers', { id: ca.id, source: ca.source })
  }

  #needsSuccessor(): boolean {
    const nowMs = this.#context.core.dependencies.clock.wallMs()
    return read(this.#context, (tx) => {
      const last = tx.federationTrust()?.ServerCAs?.at(-1)
      if (!last) return false
      if (tx.trustSecrets.get(CA_KEY_PREFIX + last.ID) === undefined) return true
      return firstCertificate(last.CertPEM).validToDate.getTime() - nowMs < SUCCESSOR_LEAD_MS
    })
  }

  /** The `tls` CA can still be replaced by hand, for as long as the primary presents a certificate from it. */
  async #followTlsCas(): Promise<void> {
    const listed = this.#context.core.record()?.ServerCAs ?? []
    if (listed.length === 0 || listed.some(({ Exclusive }) => Exclusive) || read(this.#context, issuedIdentity)) return
    const others = listed.filter(({ Source }) => Source !== 'tls')
    const wanted = tlsServerCas(this.#tlsCaPem).filter((ca) => !others.some(({ ID }) => ID === ca.ID))
    const pemOf = (cas: readonly ServerCA[]) => cas.map(({ CertPEM }) => CertPEM).join()
    if (pemOf([...wanted, ...others]) === pemOf(listed)) return
    await this.#write((tx) => updateServerCas(tx, () => [...wanted, ...others]))
  }

  async #activate(): Promise<void> {
    const { core } = this.#context
    const staged = stagedServerCa(core.record())
    const next = staged ?? read(this.#context, activeServerCa)
    if (!next || (!staged && (next.Exclusive || next.Source !== 'files'))) return
    if (read(this.#context, (tx) => tx.trustSecrets.get(CA_KEY_PREFIX + next.ID)) === undefined) return
    const waits = waitingToTrust(this.#context, next.ID)
    // With the operator's own CA, all members switch to it, as soon as all of them can.
    const exclusive = next.Source === 'files' && waits.length === 0
    if (staged ? !this.#mayActivate(staged, waits) : !exclusive) return
    await this.#write((tx) => activateServerCa(tx, next.ID, exclusive))
  }

  #mayActivate(staged: ServerCA, waits: readonly RotationWait[]): boolean {
    const { core } = this.#context
    const signer = read(this.#context, serverSigner)
    // Without an earlier signer, nobody presents a certificate that a member that is away could not verify.
    if (!read(this.#context, activeServerCa)) return true
    const unsupported = new Set(core.unsupportedMembers().map(({ Datacenter }) => Datacenter))
    const isCovered = isUnderTlsCa(staged.CertPEM, this.#tlsCaPem)
    if (waits.every(({ Datacenter }) => isCovered && unsupported.has(Datacenter))) return true
    const waited = new Set(waits.map(({ Datacenter }) => Datacenter))
    const expiries = signer
      ? [firstCertificate(signer.certPem).validToDate.getTime()]
      : activeMembers(core.record())
          .filter(({ Datacenter }) => !waited.has(Datacenter))
          .flatMap(({ Datacenter }) => core.reportOf(Datacenter)?.Servers ?? [])
          .filter(({ CertificateMemberID }) => CertificateMemberID !== '')
          .map(({ CertificateNotAfter }) => Date.parse(CertificateNotAfter))
    const marginMs = signer ? DAY_MS : LAST_RESORT_MS
    const nowMs = core.dependencies.clock.wallMs()
    // A member's report is not trusted alone: a false expiry would cut off the members that are away.
    const isOverdue = signer || nowMs - firstCertificate(staged.CertPEM).validFromDate.getTime() > LAST_RESORT_MS
    return Boolean(isOverdue) && expiries.some((notAfterMs) => notAfterMs - nowMs < marginMs)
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
    // A member that does not report has a certificate from its `tls` CA, which stays unless the active CA is exclusive.
    const unsupported = new Set(active.Exclusive ? [] : core.unsupportedMembers().map(({ Datacenter }) => Datacenter))
    if (waits.some(({ Datacenter }) => !unsupported.has(Datacenter))) return
    await this.#write((tx) => updateServerCas(tx, (cas) => cas.filter(({ ID }) => !old.has(ID))))
    core.dependencies.log.info('withdrew CAs of the servers', { ids: [...old].join() })
  }
}
