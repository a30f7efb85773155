/**
 * Reports which trust material this datacenter is using: the leader gathers a report from each server, and sends the
 * result to the primary whenever it changes.
 */
import { credentialHash, errorMessageOf, formatHostPort } from '#base'
import { decode, Empty, encode, MemberTrustReport, MemberTrustReportRequest, ServerTrustReport } from '#codec'
import type { AnyOperation, CallOperation } from '#endpoints'
import { supports } from '../wan/peer-features.ts'
import { parseServerMember, type ServerMember } from '../wan/servers.ts'
import { startReconcileLoop, watchState } from './reconcile.ts'
import { memberReportOperation } from './record-operations.ts'
import { readEvictionsMissingInPrimary } from './replica.ts'
import type { TrustCore, TrustReportSource } from './trust-core.ts'

const SERVER_TIMEOUT_MS = 2_000
/** An unchanged report is sent again after this time, in case the primary has lost it. */
const RESEND_MS = 20_000

export class TrustReporter {
  /** Returns the outdated Kubernetes Secrets to include in the report. Called on the leader. */
  staleSecrets: () => readonly string[] = () => []
  readonly #core: TrustCore
  readonly #sources: TrustReportSource[] = []
  #sent: { readonly bytes: Buffer; readonly atMs: number } | undefined
  /** Triggers collecting and sending the datacenter's report. Set only while this server is the leader. */
  #gather: (() => void) | undefined
  #notifyLeader = () => {}

  readonly #serverReport: CallOperation<Empty, ServerTrustReport> = {
    name: 'Federation.ServerReport',
    access: 'call',
    args: Empty,
    reply: ServerTrustReport,
    scope: 'here',
    callers: (_, { datacenter }) => datacenter,
    publicReason: 'only the servers of this datacenter may call it, and the report has no secrets',
    run: async () => this.own(),
  }

  readonly #reportChanged: CallOperation<Empty, Empty> = {
    name: 'Federation.ReportChanged',
    access: 'call',
    args: Empty,
    reply: Empty,
    scope: 'here',
    onLeader: true,
    callers: (_, { datacenter }) => datacenter,
    publicReason: 'it only triggers a report that the leader would gather a moment later anyway',
    run: async () => {
      this.#gather?.()
      return Empty.of()
    },
  }

  constructor(core: TrustCore) {
    this.#core = core
  }

  get operations(): readonly AnyOperation[] {
    return [this.#serverReport, this.#reportChanged]
  }

  contribute(source: TrustReportSource): void {
    this.#sources.push(source)
    this.changed()
  }

  changed(): void {
    if (this.#gather) this.#gather()
    else this.#notifyLeader()
  }

  /** Sends the report again, because the primary has sent a new record and may have been restored. */
  replicated(): void {
    this.#sent = undefined
    this.changed()
  }

  /** Returns this server's report. */
  own(): ServerTrustReport {
    const core = this.#core
    const { Epoch = 0, Version = 0 } = core.record() ?? {}
    const credential = core.credential()
    const base = { Name: core.nodeName, Epoch, Version, CredentialHash: credential && credentialHash(credential) }
    return ServerTrustReport.of(Object.assign(base, ...this.#sources.map((source) => source())))
  }

  /** Notifies the leader whenever this server's report may have changed. Runs on every server. */
  start(signal: AbortSignal): void {
    const core = this.#core
    const notify = async () => {
      const others = this.#servers().filter(({ node }) => node !== core.nodeName)
      if (this.#gather || !others.some((server) => supports(server, 'hanseExtensions')) || core.record() === undefined)
        return
      // The leader also gathers periodically, so a notification that fails is not repeated.
      await core.endpoints.call(this.#reportChanged, Empty.of(), { internal: true, signal }).catch(() => undefined)
    }
    this.#notifyLeader = startReconcileLoop('notify the leader of a trust report', signal, notify, core.dependencies)
    const stop = watchState(
      core.dependencies.state,
      (tx) => [tx.federationTrust(), tx.trustSecrets.withPrefix('')],
      () => this.changed(),
    )
    signal.addEventListener('abort', stop, { once: true })
  }

  /** Collects the servers' reports and sends them to the primary. Runs on the leader. */
  lead(signal: AbortSignal): void {
    const send = () => this.#send(signal)
    const gather = startReconcileLoop('send the trust report to the primary', signal, send, this.#core.dependencies)
    this.#gather = gather
    this.#sent = undefined
    const stop = () => {
      if (this.#gather === gather) this.#gather = undefined
    }
    signal.addEventListener('abort', stop, { once: true })
  }

  /** Collects the reports of this datacenter's running servers. */
  local(): Promise<readonly (ServerTrustReport | undefined)[]> {
    const running = this.#servers().filter(({ status }) => status === 'alive')
    return Promise.all(running.map((server) => this.#fetch(server)))
  }

  #servers(): readonly ServerMember[] {
    const members = this.#core.dependencies.lan.members()
    const servers = members.flatMap((each) => (each.status === 'left' ? [] : (parseServerMember(each) ?? [])))
    return servers.sort((one, other) => (one.node < other.node ? -1 : 1))
  }

  async #fetch(server: ServerMember): Promise<ServerTrustReport | undefined> {
    const { calls, log } = this.#core.dependencies
    const { node } = server
    if (node === this.#core.nodeName) return this.own()
    if (server.status !== 'alive' || !supports(server, 'hanseExtensions')) return undefined
    try {
      const address = formatHostPort(server.address, server.rpcPort)
      const call = { method: this.#serverReport.name, body: encode(Empty, Empty.of()), timeoutMs: SERVER_TIMEOUT_MS }
      return decode(ServerTrustReport, await calls.call({ address, node, ...call }))
    } catch (error) {
      log.debug('failed to get the trust report of a server', { node, error: errorMessageOf(error) })
      return undefined
    }
  }

  async #send(signal: AbortSignal): Promise<void> {
    const core = this.#core
    const { state, clock } = core.dependencies
    if (core.record() === undefined || !core.primarySupportsTrust) return
    const servers = this.#servers()
    const reports = await Promise.all(servers.map((server) => this.#fetch(server)))
    const unreported = servers.filter((_, index) => reports[index] === undefined)
    const Report = MemberTrustReport.of({
      Datacenter: core.datacenter,
      Servers: reports.flatMap((report) => report ?? []),
      Unreported: unreported.map(({ node }) => node),
      StaleSecrets: this.staleSecrets(),
      LostEvictions: core.isPrimary ? [] : state.read(readEvictionsMissingInPrimary).value,
    })
    signal.throwIfAborted()
    const bytes = encode(MemberTrustReport, Report)
    if (core.isPrimary) {
      await state.write((tx) => tx.putMemberReport(Report))
    } else if (!this.#sent?.bytes.equals(bytes) || clock.nowMs() - this.#sent.atMs >= RESEND_MS) {
      this.#sent = undefined
      await core.callPrimary(memberReportOperation, MemberTrustReportRequest.of({ Report }), { signal })
      this.#sent = { bytes, atMs: clock.nowMs() }
    }
    const silent = unreported.find((server) => server.status === 'alive' && supports(server, 'hanseExtensions'))
    if (silent) throw new Error(`server "${silent.node}" did not send its trust report`)
  }
}
