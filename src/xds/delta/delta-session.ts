/**
 * One open delta xDS stream: watches its proxy's config, renders it, and sends each change once Envoy has ACKed the
 * earlier responses.
 *
 * If the config cannot be built, Envoy keeps its current resources. The stream is closed only when the token loses
 * access to the proxy.
 */
import {
  countRecomputation,
  errorMessageOf,
  HanseError,
  RetryLoop,
  type RetryPolicy,
  systemRandom,
  type Timer,
} from '#base'
import { type EnvoyFeatures, meshError, type ProxyConfig, resolveEnvoyFeatures } from '#mesh'
import { GRPC_STATUS, type GrpcCall, GrpcError } from '#net'
import type { ConfigProgress, ProxyConfigSnapshot, RegisteredProxyRef, TrustLedgerSession } from '#proxy-watch'
import type { ServiceInstance } from '#state'
import type { StreamRegistration } from '../connected-proxies.ts'
import { TOKEN_METADATA_KEY } from '../login-metadata.ts'
import { WAIT_MARKER_CLUSTER } from '../resources/gateways/wait-marker.ts'
import { CONNECTION_REVOCATION_LISTENER } from '../revocation/health-checks.ts'
import { LaneBudgetMonitor } from '../revocation/lanes/budget-monitor.ts'
import { LaneLedger } from '../revocation/lanes/ledger.ts'
import { ConnectionRevoker } from '../revocation/revocation.ts'
import { ProxyRenderer } from '../sharing/proxy-renderer.ts'
import { findRenderRecord } from '../sharing/render-record.ts'
import { isSwitching, versionSuffixOf } from '../stability/chain-history.ts'
import { ConsulListenerNames } from '../stability/consul-listener-names.ts'
import { decodeRequest } from './decode-request.ts'
import { DeltaStream } from './delta-stream.ts'
import { type DeltaXdsDependencies, sharedOf } from './dependencies.ts'
import type { ResourceEncoder } from './encoder.ts'
import { buildResourceFallbackPolicy } from './fallback-policy.ts'
import { configuredCertificatePaths, FileRereads, REREAD_INTERVAL_MS } from './file-rereads.ts'
import type { StreamMemoryTracker } from './memory-budget.ts'
import { LayeredTable } from './resource-table.ts'
import { ResponsePacer } from './response-pacer.ts'
import type { DeltaResponse, EncodedResources, Nack } from './types.ts'
import { type DecodedDeltaRequest, deltaResponseParts, type EnvoyNode } from './wire.ts'

/** Timeout of one blocking query for the proxy config. The token is authorized again after each query. */
const CONFIG_WAIT_MS = 300_000
/** The backoff after the proxy config failed to build. */
const RETRY: RetryPolicy = { name: 'xds_config', minMs: 500, maxMs: 1_000 }
/** Backoff before resending NACKed resources. The delay doubles with each attempt. */
const RESEND_MS = { first: 1_000, longest: 30_000 }
/** How long the first render waits for the LDS request of a reconnecting Envoy, which sends none if it is still starting. */
const LISTENER_REPORT_WAIT_MS = 1_000
/** How long that wait holds a start slot. A running Envoy sends all its requests at once. */
const LISTENER_REPORT_SLOT_MS = 100

type SendParts = NonNullable<GrpcCall['sendParts']>

/** One open stream. Requests and config updates arrive concurrently; next() returns the responses in order. */
export class DeltaSession {
  readonly #dependencies: DeltaXdsDependencies
  readonly #name: RegisteredProxyRef
  readonly #hostAddresses: readonly string[] | undefined
  readonly #envoy: EnvoyFeatures
  readonly #presence: StreamRegistration
  #isUnregistered = false
  readonly #progress: ConfigProgress
  readonly #memory: StreamMemoryTracker
  readonly #stream = new DeltaStream()
  /** Resources that failed to render or encode. */
  #problems: readonly Nack[] = []
  #renderer: ProxyRenderer | undefined
  /** Whether the first request had versions from an earlier stream. */
  #isResuming: boolean | undefined
  #renderRecord: string | undefined
  #backgroundRender: Timer | undefined
  /** Ends the wait of #awaitListenerReport(). */
  #onListenerReport: (() => void) | undefined
  /** Renders the substitutes, while Envoy rejects a resource. */
  #fallbackRenderer: ProxyRenderer | undefined
  /** The config that was rendered last. */
  #config: ProxyConfig | undefined
  /** Set once Envoy has reported its listeners, if Consul may have named them. */
  #listenerNames: ConsulListenerNames | undefined
  #desired: EncodedResources | undefined
  readonly #revocation = new ConnectionRevoker()
  readonly #laneBudget: LaneBudgetMonitor
  #trust: TrustLedgerSession | undefined
  #revocationTimer: Timer | undefined
  /** Fires when the stream should stop waiting for clusters or endpoints to warm. */
  #warmingTimer: Timer | undefined
  #resend: Timer | undefined
  #resendMs = RESEND_MS.first
  /** Set for a gateway. */
  #rereads: FileRereads | undefined
  #rereadTimer: Timer | undefined
  /** Renders the current proxy config again, for example with fallbacks for NACKed resources. */
  #rerender: (() => void) | undefined
  #changed = Promise.withResolvers<void>()
  /** Whether next() must wait for a change before it can send anything. */
  #waits = false
  /** Whether next() found everything ACKed, and nothing has happened since but #sendEndpoints() and its ACKs. */
  #isSteady = false
  /** The write of #sendEndpoints(), until it has succeeded. */
  #writing: Promise<boolean> | undefined
  readonly #pacer = new ResponsePacer(this.#stream, (bytes) =>
    sharedOf(this.#dependencies).sends.request(this.#memory.client, bytes, () => this.wake()),
  )

  constructor(
    dependencies: DeltaXdsDependencies,
    node: EnvoyNode,
    name: RegisteredProxyRef,
    memory: StreamMemoryTracker,
  ) {
    this.#dependencies = dependencies
    this.#memory = memory
    this.#laneBudget = new LaneBudgetMonitor(dependencies, sharedOf(dependencies).warnings)
    this.#name = name
    this.#envoy = resolveEnvoyFeatures(node)
    this.#hostAddresses = node.hostAddresses
    this.#stream.holdsListeners = this.#envoy.lanes
    this.#progress = dependencies.proxyConfigs.progressOf(name)
    const { version, unsupportedReason } = this.#envoy
    const proxy = { id: name.id, node: name.node ?? '', version, unsupportedReason, progress: this.#progress }
    this.#presence = dependencies.proxies.add(proxy, () => [...this.#problems, ...this.#stream.nacks])
  }

  /** Makes next() re-evaluate what can be sent. */
  wake(): void {
    this.#isSteady = false
    this.#changed.resolve()
  }

  end(failure: unknown, isClosedByEnvoy = false): void {
    const reason =
      failure === undefined ? 'its xDS stream has closed' : `its xDS stream failed: ${errorMessageOf(failure)}`
    this.#dependencies.proxyConfigs.disconnected(this.#name, this.#progress, reason)
    if (isClosedByEnvoy && this.#progress.wasSent) this.#dependencies.proxyConfigs.exited(this.#name, reason)
    this.#pacer.close()
    this.#laneBudget.end()
    this.#onListenerReport?.()
    this.#presence.end()
    this.#trust?.end()
    for (const timer of [
      this.#revocationTimer,
      this.#warmingTimer,
      this.#resend,
      this.#backgroundRender,
      this.#rereadTimer,
    ])
      timer?.cancel()
  }

  /** Processes one request from Envoy. Throws GrpcError if the stream exceeds its memory budget. */
  handleRequest(decoded: DecodedDeltaRequest): void {
    if (this.#isSteady && decoded.kind && this.#stream.ackEndpoints(decoded.kind, decoded)) {
      this.#memory.onProcessed()
      if (!this.#stream.awaitsEndpointsAck) this.#recordSteady()
      return
    }
    const { kind, typeUrl, ...request } = decoded
    const { log } = this.#dependencies
    const versions = kind === 'listeners' && this.#envoy.retainsChains && this.#stream.listenerVersions
    const nack = kind && this.#stream.request({ kind, ...request })
    const identityBytes = this.#name.id.length + (this.#name.node?.length ?? 0)
    this.#memory.onProcessed(identityBytes + this.#stream.clientBytes + this.#revocation.clientBytes)
    if (!kind) {
      log.debug('Envoy requested an unsupported xDS resource type', { proxy: this.#name.id, type: typeUrl })
      return
    }
    if (nack) {
      this.#warn(nack)
      // Reset the resend backoff, so that a new NACK does not inherit the delay of an earlier NACK.
      if (this.#resendMs > RESEND_MS.first) {
        this.#resend?.cancel()
        this.#resend = undefined
        this.#resendMs = RESEND_MS.first
      }
    }
    this.#isResuming ??= Object.keys(request.initialVersions).length > 0
    if (kind === 'listeners') this.#onListenerReport?.()
    // The substitutes after a NACK need the lanes, which only a render reads.
    if (this.#renderer?.hasAdopted && (request.errorDetail !== undefined || this.#renderer.lacksOwn(kind))) {
      this.#renderer.invalidateOwn()
      this.#rerender?.()
    }
    if (kind === 'listeners' && !this.#envoy.retainsChains) this.#keepListenerNames()
    const revealed = versions ? this.#withNewChainHistory(versions) : []
    for (const name of revealed)
      for (const each of [this.#renderer, this.#fallbackRenderer]) each?.invalidateHistory(name)
    if (revealed.length > 0) this.#rerender?.()
    if (!this.#fallbackRenderer && this.#stream.hasNacks) this.#rerender?.()
    if (kind === 'clusters' && this.#stream.holdsListeners) this.#resumeLanes(request.initialVersions)
    if (kind === 'routes') {
      this.#revocation.resumeFrom(request.initialVersions[CONNECTION_REVOCATION_LISTENER])
      if (this.#catchUp()) this.#rerender?.()
    }
    this.#refuseUnregisteredGateway()
    this.wake()
  }

  /** A gateway that may wait for its connections takes an open stream as proof that it still gets updates. */
  #refuseUnregisteredGateway(): void {
    if (this.#isUnregistered && this.#stream.knownVersion('clusters', WAIT_MARKER_CLUSTER))
      throw new GrpcError(GRPC_STATUS.unavailable, 'the gateway is not registered')
  }

  /**
   * Returns the listeners in which the last request has revealed filter chains that the desired resources do not account
   * for: those of an earlier stream or an overtaken update, or retained ones whose HTTP clients can now reconnect.
   */
  #withNewChainHistory(before: ReadonlyMap<string, string>): readonly string[] {
    return [...this.#stream.listenerVersions].flatMap(([name, version]) => {
      const [now, earlier, desired] = [version, before.get(name), this.#desired?.listeners.get(name)?.version].map(
        versionSuffixOf,
      )
      return now !== '' && now !== earlier && (now !== desired || isSwitching(version)) ? name : []
    })
  }

  #keepListenerNames(): void {
    if (this.#listenerNames) return
    this.#listenerNames = new ConsulListenerNames(() => this.#stream.listenerNames)
    if (this.#config && this.#listenerNames.applyTo(this.#config) !== this.#config) this.#rerender?.()
  }

  /** Takes over the lanes that Envoy reports in its first CDS request. */
  #resumeLanes(versions: DecodedDeltaRequest['initialVersions']): void {
    this.#stream.holdsListeners = false
    this.#renderRecord = findRenderRecord(versions)
    this.#revocation.useLanes(new LaneLedger(versions))
    this.#renderer?.invalidateOwn()
    this.#rerender?.()
  }

  /** Waits for the listener versions of a reconnecting Envoy. A render without them may be needless, or need repeating. */
  async #awaitListenerReport(call: GrpcCall): Promise<void> {
    if (!this.#isResuming || !this.#envoy.retainsChains || this.#stream.hasSubscription('listeners')) return
    const { promise, resolve } = Promise.withResolvers<void>()
    const { clock, admission } = this.#dependencies
    const timer = clock.after(LISTENER_REPORT_WAIT_MS, resolve)
    const slotTimer = clock.every(LISTENER_REPORT_SLOT_MS, () => {
      if (!this.#memory.isBusy) admission?.started(call)
    })
    this.#onListenerReport = resolve
    await promise
    this.#onListenerReport = undefined
    timer.cancel()
    slotTimer.cancel()
  }

  #warn({ kind, names, reason }: Nack): void {
    this.#presence.countNack()
    const facts = { proxy: this.#name.id, kind, names: names.join(', '), reason }
    const subject = `${facts.proxy} ${kind} ${facts.names} ${reason}`
    sharedOf(this.#dependencies).warnings.warn(subject, 'Envoy rejected an xDS update (NACK)', facts)
  }

  #update(built: ProxyConfig, encoder: ResourceEncoder): void {
    countRecomputation(this.#dependencies.metrics, 'stream')
    const proxyConfig = this.#listenerNames?.applyTo(built) ?? built
    const fallbackPolicy = buildResourceFallbackPolicy(proxyConfig)
    this.#renderer ??= this.#newRenderer(encoder, false)
    const { resources: desired, problems } = this.#renderer.render(proxyConfig, fallbackPolicy)
    if (this.#renderer.hasAdopted) this.#scheduleBackgroundRender()
    this.#fallbackRenderer = this.#stream.hasNacks
      ? (this.#fallbackRenderer ?? this.#newRenderer(encoder, true))
      : undefined
    // The substitutes contain the lanes, which each render of the proxy's own resources may change.
    if (problems !== this.#problems) this.#fallbackRenderer?.invalidateOwn()
    const substitutes = this.#fallbackRenderer?.render(proxyConfig, fallbackPolicy).resources
    this.#config = proxyConfig
    this.#memory.onGranted(Object.values(desired).reduce((sum, { size }) => sum + size, 0))
    this.#desired = desired
    this.#laneBudget.update(proxyConfig, this.#revocation.lanes?.missing)
    this.#catchUp()
    const current = proxyConfig.Kind === 'connect-proxy' ? desired : this.#withRereads(desired, encoder)
    this.#stream.update(this.#withRevocationRoutes(current, proxyConfig, encoder), substitutes, fallbackPolicy, encoder)
    const known = new Set(this.#problems.map((problem) => JSON.stringify(problem)))
    this.#problems = problems
    for (const problem of problems) if (!known.has(JSON.stringify(problem))) this.#warn(problem)
  }

  #withRereads(desired: EncodedResources, encoder: ResourceEncoder): EncodedResources {
    this.#rereads ??= new FileRereads()
    const current = this.#rereads.apply(desired, encoder)
    const { names } = this.#rereads
    this.#presence.setFileSecrets(names)
    const { clock, rereadIntervalMs = REREAD_INTERVAL_MS } = this.#dependencies
    if (names.length === 0) return current
    this.#rereadTimer ??= clock.after(rereadIntervalMs, () => {
      this.#rereadTimer = undefined
      if (this.#config) this.#rereads?.next(this.#stream.nacks, configuredCertificatePaths(this.#config))
      this.#rerender?.()
      this.wake()
    })
    return current
  }

  #scheduleBackgroundRender(): void {
    this.#backgroundRender ??= sharedOf(this.#dependencies).renders.schedule(() => {
      if (!this.#renderer?.hasAdopted) return
      this.#renderer.renderAdopted()
      this.#rerender?.()
      this.wake()
    })
  }

  #newRenderer(encoder: ResourceEncoder, isFallback: boolean): ProxyRenderer {
    const { telemetry: telemetryDefaults, metrics, buildId } = this.#dependencies
    return new ProxyRenderer(
      { envoy: this.#envoy, hostAddresses: this.#hostAddresses, telemetryDefaults, isFallback, buildId },
      { encoder, metrics, revoker: this.#revocation, stream: this.#stream, record: this.#renderRecord },
    )
  }

  /**
   * Updates the revocation schedule after a reconnect. Returns whether Envoy missed a change of intentions while it was
   * disconnected.
   */
  #catchUp(): boolean {
    const version = this.#desired?.routes.get(CONNECTION_REVOCATION_LISTENER)?.version
    return this.#config !== undefined && this.#revocation.catchUp(this.#config, version)
  }

  #withRevocationRoutes(
    desired: EncodedResources,
    proxyConfig: ProxyConfig,
    encoder: ResourceEncoder,
  ): EncodedResources {
    const table = desired.routes.has(CONNECTION_REVOCATION_LISTENER) && this.#revocation.activeRoutes(proxyConfig)
    if (!table) return desired
    const encoded = encoder.encodeKind('routes', [table], undefined, () => undefined)
    return { ...desired, routes: new LayeredTable(desired.routes, encoded) }
  }

  /** Advances the schedule that closes newly denied connections. Returns whether the desired resources have changed. */
  #stepRevocation(): boolean {
    const { clock } = this.#dependencies
    const nowMs = clock.nowMs()
    const hasWarmed = this.#revocation.lanes?.markWarm((name) => this.#stream.isWarming(name))
    const { changed, nextMs } = hasWarmed
      ? { changed: 'all', nextMs: undefined }
      : this.#revocation.step(nowMs, this.#stream.isAcked('routes', CONNECTION_REVOCATION_LISTENER))
    this.#revocationTimer?.cancel()
    this.#revocationTimer = nextMs === undefined ? undefined : clock.after(nextMs - nowMs, () => this.wake())
    if (changed === 'nothing') return false
    if (changed === 'all') this.#renderer?.invalidateOwn()
    this.#rerender?.()
    return true
  }

  /** Handles the requests after the first. A callback costs less than the iterator, and frees large requests at once. */
  async listen(call: GrpcCall, requests: AsyncIterator<Buffer>): Promise<void> {
    const { references } = sharedOf(this.#dependencies)
    const handle = (message: Buffer) => {
      this.handleRequest(decodeRequest(message, references, this.#stream))
      return true
    }
    if (call.forEachMessage) {
      await requests.return?.()
      return call.forEachMessage(handle)
    }
    for (let next = await requests.next(); !next.done; next = await requests.next()) handle(next.value)
  }

  /** Watches the proxy config until the stream closes. @throws if the token is denied, or the server is full */
  async watchConfig(call: GrpcCall, signal: AbortSignal): Promise<void> {
    const { proxyConfigs, admission } = this.#dependencies
    const [token, remoteAddress] = [call.metadata(TOKEN_METADATA_KEY), call.remote.address]
    const admit = (proxy: ServiceInstance, isReadOnly: boolean) => {
      if (signal.aborted) return
      admission?.admit(call, proxy, isReadOnly)
      call.relay?.accept()
      if (!isReadOnly) this.#presence.authorize()
      this.#warnIfUnsupported()
    }
    const registrationToken = this.#name.digest === undefined ? undefined : call.relay?.origin.Registration?.Token
    await this.#awaitListenerReport(call)
    const encoder = await this.#dependencies.encoder()
    let known: ProxyConfigSnapshot | undefined
    const rerender = () => known && this.#update(known.proxyConfig, encoder)
    const onClusters = (config: ProxyConfig) => this.#sendEndpoints(config, call, signal)
    const attempt = async () => {
      try {
        for await (const snapshot of proxyConfigs.follow(
          this.#name,
          {
            signal,
            token,
            registrationToken,
            remoteAddress,
            admit,
            onClusters,
            isEnvoy: true,
            hasLanes: this.#envoy.lanes,
            progress: this.#progress,
          },
          () => CONFIG_WAIT_MS,
        )) {
          if (signal.aborted) return 'done'
          if (snapshot.structure === known?.structure && onClusters(snapshot.proxyConfig)) {
            known = snapshot
            continue
          }
          if (snapshot !== known) {
            this.#isSteady = false
            this.#update(snapshot.proxyConfig, encoder)
            this.#rerender = rerender
            known = snapshot
            admission?.started(call)
          }
          this.#progress.sent()
          this.wake()
        }
      } catch (error) {
        admission?.started(call)
        this.#progress.changed()
        const isUnknown = meshError.is(error, 'UNKNOWN_PROXY')
        this.#progress.failure = isUnknown
          ? "the catalog lacks its agent's current registration"
          : errorMessageOf(error)
        if (!isUnknown) throw error
        this.#isUnregistered = true
        this.#refuseUnregisteredGateway()
        // A deregistered proxy gets no new roots, so a CA rotation must not wait for it.
        this.#trust?.end()
        await proxyConfigs.waitUntilRegistered(this.#name, signal)
        this.#isUnregistered = false
        this.#trust?.end()
        this.#trust = undefined
      }
      return 0
    }
    const { warnings } = sharedOf(this.#dependencies)
    const loop = new RetryLoop(RETRY, { ...this.#dependencies, random: systemRandom })
    await loop.run(signal, attempt, ({ error, reason }) => {
      if (error instanceof GrpcError || (error instanceof HanseError && error.status === 403)) throw error
      const facts = { proxy: this.#name.id, error: reason }
      warnings.warn(facts.proxy, 'failed to build the xDS configuration for Envoy', facts)
    })
  }

  /**
   * Takes a config that differs from the last one only in its clusters and pod addresses, and sends those without
   * examining the rest of the stream. Returns false if the config needs an ordinary update.
   */
  #sendEndpoints(built: ProxyConfig, { sendParts }: GrpcCall, signal: AbortSignal): boolean {
    if (!this.#isSteady || !this.#renderer || this.#writing || !sendParts) return false
    const config = this.#listenerNames?.applyTo(built) ?? built
    const policy = buildResourceFallbackPolicy(config)
    const resources = this.#renderer.renderClusters(config)
    const responses = resources && this.#stream.replaceEndpoints(resources, policy, this.#dependencies.clock.nowMs())
    if (!responses) return false
    sharedOf(this.#dependencies).references.remember(this.#stream)
    this.#config = config
    this.#desired = resources
    this.#progress.sent()
    if (responses.length === 0) {
      this.#recordSteady()
      return true
    }
    this.#writing = this.#write(responses, sendParts, signal)
    // sendNext() ends the stream after a failure.
    const onWritten = (result: unknown) => {
      if (result === true) this.#writing = undefined
      else this.wake()
    }
    this.#writing.then(onWritten, onWritten)
    return true
  }

  #recordSteady(): void {
    if (this.#config) this.#presence.update(this.#config, 'all', this.#problems.length > 0)
  }

  /**
   * Waits for the next responses, and writes them. A loop in the caller would retain them during the following wait.
   *
   * @returns false if the call has ended
   */
  async sendNext(send: SendParts, signal: AbortSignal): Promise<boolean> {
    const responses = await this.next(signal)
    if (this.#writing && !(await this.#writing)) return false
    return this.#write(responses, send, signal)
  }

  async #write(responses: readonly DeltaResponse[], send: SendParts, signal: AbortSignal): Promise<boolean> {
    const { desired } = this.#stream
    for (const response of responses) {
      const isUrgent = () => this.#stream.desired !== desired && this.#stream.hasStaleIntentions
      if (!(await send(deltaResponseParts(response), { signal, isUrgent }))) return false
    }
    return true
  }

  /** Returns the next responses to send. The list may be empty if a change needs no response. */
  async next(signal: AbortSignal): Promise<readonly DeltaResponse[]> {
    this.#pacer.written()
    if (this.#waits) {
      await this.#changed.promise
      this.#changed = Promise.withResolvers()
      if (signal.aborted) return []
    }
    // A stalled write must still see that intentions are unsent.
    if (this.#writing && !(await this.#writing)) return []
    // Set first, because the steps below can call wake().
    this.#isSteady = true
    const { clock } = this.#dependencies
    const nowMs = clock.nowMs()
    sharedOf(this.#dependencies).references.remember(this.#stream)
    const isRevoking = () =>
      this.#revocation.lanes?.lanes.some((lane) => lane.record.state === 'revoked' && !lane.isFailing) === true
    const responses = this.#pacer.next(nowMs, isRevoking)
    for (const fault of this.#stream.takeFaults()) this.#warn(fault)
    this.#scheduleResend()
    this.#recordTrust()
    const isAcked = this.#recordAcks()
    // Envoy can withhold an ACK for minutes, and only a step without responses sets all timers and closes connections.
    this.#waits = responses.length === 0 && !this.#stepRevocation()
    const { wakeMs } = this.#stream
    this.#warmingTimer?.cancel()
    this.#warmingTimer = wakeMs === undefined ? undefined : clock.after(wakeMs - nowMs, () => this.wake())
    this.#isSteady &&= isAcked && this.#waits && !this.#fallbackRenderer && !this.#stream.hasNacks
    return responses
  }

  /** Returns whether Envoy has ACKed everything. */
  #recordAcks(): boolean {
    if (!this.#config) return false
    const isSettled = () =>
      this.#stream.isSettled && this.#stream.hasEnforcingChildren() && !this.#revocation.lanes?.isMoving
    const acked = !this.#pacer.hasAckedTrust ? 'nothing' : isSettled() ? 'all' : 'trust'
    this.#presence.update(this.#config, acked, this.#problems.length > 0 || this.#stream.hasNacks)
    return acked === 'all'
  }

  #warnIfUnsupported(): void {
    const { unsupportedReason: reason } = this.#envoy
    const proxy = this.#name.id
    if (reason !== '')
      sharedOf(this.#dependencies).warnings.warn(`${proxy} version`, 'a proxy runs an unsupported Envoy', {
        proxy,
        reason,
      })
  }

  #recordTrust(): void {
    const config = this.#config
    if (!config || config.Kind === 'mesh-gateway') return
    this.#trust ??= this.#dependencies.proxyConfigs.trust.open(config.ProxyID, config.Node)
    if (this.#pacer.hasAckedTrust) this.#trust.applied(config, true)
    else if (this.#stream.hasEarlierSecrets) this.#trust.resumed()
  }

  /** Schedules a retry of NACKed resources. Config updates do not postpone the retry. */
  #scheduleResend(): void {
    if (this.#resend || !this.#stream.hasNacks) return
    this.#resend = this.#dependencies.clock.after(this.#resendMs, () => {
      this.#resend = undefined
      this.#resendMs = Math.min(2 * this.#resendMs, RESEND_MS.longest)
      this.#stream.retry()
      this.wake()
    })
  }
}
