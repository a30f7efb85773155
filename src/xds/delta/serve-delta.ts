/**
 * The delta xDS stream handler: serves one Envoy until it disconnects. The first request identifies the proxy; the
 * handler watches that proxy's config, renders it, and sends the changes as Envoy ACKs earlier ones.
 *
 * If the config cannot be built, Envoy keeps its current resources. The stream is closed only when the token loses
 * access to the proxy.
 */
import { aclError } from '#acl'
import { type Clock, HanseError, type Logger, MadeOnce, messageOf, networkOf, sleep, type Timer } from '#base'
import { meshError, type ProxyRuleset } from '#mesh'
import { GRPC_STATUS, type GrpcCall, GrpcError, LimitedLog } from '#net'
import type { NamedProxy, RulesetAnswer, Rulesets } from '#rulesets'
import type { ConnectedProxies, ProxyPresence } from '../connected-proxies.ts'
import { newEndpoints, type ToldEndpoints } from '../new-endpoints.ts'
import type { EnvoyBuild } from '../resources/render-context.ts'
import { plainResourcesFor, resourcesFor } from '../resources-for.ts'
import { Revocation, withRevocation } from '../revocation/revocation.ts'
import { OPEN_CONNECTIONS } from '../revocation/tcp-close.ts'
import { DeltaStream } from './delta-stream.ts'
import type { ResourceEncoder } from './encoder.ts'
import type { DeltaResponse, EncodedResources, Refusal, Treatment } from './exchange.ts'
import { StreamBudgets, StreamMemory } from './memory-budget.ts'
import { treatmentOf } from './treatment.ts'
import { type EnvoyNode, type ReadRequest, readNode, readRequest, responseBytes } from './wire.ts'

/** The gRPC metadata key of the proxy's ACL token. */
const TOKEN = 'x-consul-token'
/** Timeout of one blocking query for the proxy config. The token is authorized again after it. */
const WAIT_MS = 300_000
/** Delay before retrying after the proxy config failed to build. */
const RETRY_MS = 1_000
/** Backoff before resending NACKed resources. It doubles with each attempt. */
const RESEND_MS = { first: 1_000, longest: 30_000 }
/** The abort reason of a stream that closes normally. */
const OVER = 'over'
/** Beyond this many streams, Envoys are told to try another server. */
export const MAX_STREAMS = 5_000

/** The dependencies of the stream handler. */
export interface DeltaDependencies {
  readonly rulesets: Rulesets
  readonly proxies: ConnectedProxies
  /** Loads the encoder lazily, on the first stream. */
  readonly encoder: () => Promise<ResourceEncoder>
  readonly clock: Clock
  readonly log: Logger
}

/** State shared by all streams of a server, created with the first stream. */
const shared = new MadeOnce<{ readonly budgets: StreamBudgets; readonly warnings: LimitedLog }>()
const sharedOf = ({ proxies, log, clock }: DeltaDependencies) =>
  shared.get([proxies], () => ({ budgets: new StreamBudgets(), warnings: new LimitedLog(log, clock) }))

/** Starts memory accounting for a stream, before any of its requests is read. @throws GrpcError */
async function memoryOf(
  dependencies: DeltaDependencies,
  call: GrpcCall,
  evict: (error: GrpcError) => void,
): Promise<StreamMemory> {
  const writer = await dependencies.rulesets.writerOf(call.metadata(TOKEN))
  const memory = new StreamMemory(
    sharedOf(dependencies).budgets,
    writer || networkOf(call.remote.address),
    writer === undefined,
    evict,
  )
  call.onMessageLength?.((bytes) => memory.receives(bytes))
  return memory
}

/** Serves one delta xDS stream. @throws GrpcError */
export async function* serveDelta(dependencies: DeltaDependencies, call: GrpcCall): AsyncGenerator<Buffer> {
  if (dependencies.proxies.count >= MAX_STREAMS) {
    throw new GrpcError(GRPC_STATUS.resourceExhausted, 'this server has too many xDS streams open, please try another')
  }
  const ended = new AbortController()
  const end = (reason: unknown) => ended.abort(reason ?? OVER)
  const onGone = () => end(call.signal.reason instanceof GrpcError ? call.signal.reason : OVER)
  call.signal.addEventListener('abort', onGone, { once: true })
  // The call may have been cancelled while this module was loading.
  if (call.signal.aborted) onGone()
  const requests = call.messages[Symbol.asyncIterator]()
  let serving: Serving | undefined
  let memory: StreamMemory | undefined
  const { signal } = ended
  try {
    memory = await memoryOf(dependencies, call, end)
    serving = await opened(dependencies, requests, memory, signal)
    if (serving) {
      void serving.follow(call.metadata(TOKEN), signal).catch(end)
      void serving.listen(requests).then(() => end(undefined), end)
      signal.addEventListener('abort', () => serving?.wake(), { once: true })
      // `yield*` on another generator would retain the last response until the next one.
      while (!signal.aborted) for (const response of await serving.next(signal)) yield responseBytes(response)
    }
    if (ended.signal.reason instanceof Error) throw ended.signal.reason
  } catch (error) {
    throw error instanceof GrpcError ? error : new GrpcError(statusOf(error), messageOf(error), error)
  } finally {
    end(undefined)
    call.signal.removeEventListener('abort', onGone)
    serving?.end()
    memory?.close()
  }
}

/**
 * Reads the first request, which identifies the proxy. It is a separate function so that no long-lived frame retains
 * the request, which takes about 50 KB.
 */
async function opened(
  dependencies: DeltaDependencies,
  requests: AsyncIterator<Buffer>,
  memory: StreamMemory,
  signal: AbortSignal,
): Promise<Serving | undefined> {
  const first = await firstRequest(requests, signal)
  if (!first) return undefined
  const node = readable(() => readNode(first.node ?? new Uint8Array()))
  if (node.id === '') throw new GrpcError(GRPC_STATUS.invalidArgument, 'the first xDS request has no node ID')
  const serving = new Serving(dependencies, node, memory)
  try {
    serving.take(first)
  } catch (error) {
    serving.end()
    throw error
  }
  return serving
}

/** @returns undefined if the stream closes before the first request is complete */
function firstRequest(requests: AsyncIterator<Buffer>, signal: AbortSignal): Promise<ReadRequest | undefined> {
  const { promise, resolve, reject } = Promise.withResolvers<ReadRequest | undefined>()
  const onEnd = () => resolve(undefined)
  if (signal.aborted) onEnd()
  signal.addEventListener('abort', onEnd, { once: true })
  nextRequest(requests).then(resolve, reject)
  return promise.finally(() => signal.removeEventListener('abort', onEnd))
}

/** A proxy that is not registered with this server's agent sends its catalog node name. */
const nameOf = ({ id, nodeName: node }: EnvoyNode): NamedProxy => (node === '' ? { id } : { id, node })

async function nextRequest(requests: AsyncIterator<Buffer>): Promise<ReadRequest | undefined> {
  const { value, done } = await requests.next()
  return done ? undefined : readable(() => readRequest(value))
}

function readable<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw new GrpcError(GRPC_STATUS.invalidArgument, `failed to decode the xDS request: ${messageOf(error)}`, error)
  }
}

function statusOf(error: unknown) {
  if (aclError.is(error, 'ACL_NOT_FOUND')) return GRPC_STATUS.unauthenticated
  return error instanceof HanseError && error.status === 403 ? GRPC_STATUS.permissionDenied : GRPC_STATUS.internal
}

/** The encoded resources for one Envoy, and the resources that failed to render. */
interface Meant {
  readonly told: EncodedResources
  readonly problems: readonly Refusal[]
}

/** One open stream. Requests and config updates arrive concurrently; next() returns the responses in order. */
class Serving {
  readonly #dependencies: DeltaDependencies
  readonly #name: NamedProxy
  readonly #envoy: EnvoyBuild
  readonly #presence: ProxyPresence
  readonly #memory: StreamMemory
  readonly #stream = new DeltaStream()
  /** Resources that failed to render or encode. */
  #problems: readonly Refusal[] = []
  #endpoints: ToldEndpoints | undefined
  #told: EncodedResources | undefined
  readonly #revocation = new Revocation()
  #revocationTimer: Timer | undefined
  /** Fires when the stream should stop waiting for clusters or endpoints to warm. */
  #waitEnds: Timer | undefined
  #resend: Timer | undefined
  #resendMs = RESEND_MS.first
  /** Renders the current proxy config again, for example with fallbacks for NACKed resources. */
  #tellAgain: (() => void) | undefined
  #hasSubstitutes = false
  #changed = Promise.withResolvers<void>()
  /** Whether next() must wait for a change before it can send anything. */
  #waits = false

  constructor(dependencies: DeltaDependencies, node: EnvoyNode, memory: StreamMemory) {
    this.#dependencies = dependencies
    this.#memory = memory
    this.#name = nameOf(node)
    this.#envoy = node
    const proxy = { id: node.id, node: this.#name.node ?? '', version: node.version }
    this.#presence = dependencies.proxies.add(proxy, () => [...this.#problems, ...this.#stream.refusals])
  }

  /** Makes next() re-evaluate what can be sent. */
  wake(): void {
    this.#changed.resolve()
  }

  end(): void {
    this.#presence.end()
    for (const timer of [this.#revocationTimer, this.#waitEnds, this.#resend]) timer?.cancel()
  }

  /** @throws GrpcError if the stream exceeds its memory budget */
  take({ kind, typeUrl, ...request }: ReadRequest): void {
    const { log } = this.#dependencies
    const refusal = kind && this.#stream.request({ kind, ...request })
    const identityBytes = this.#name.id.length + (this.#name.node?.length ?? 0)
    this.#memory.keeps(identityBytes + this.#stream.clientBytes + this.#revocation.clientBytes)
    if (!kind) {
      log.debug('Envoy requested an unsupported xDS resource type', { proxy: this.#name.id, type: typeUrl })
      return
    }
    if (refusal) {
      this.#warn(refusal)
      // A new NACK does not inherit the backoff of an old one.
      if (this.#resendMs > RESEND_MS.first) {
        this.#resend?.cancel()
        this.#resend = undefined
        this.#resendMs = RESEND_MS.first
      }
    }
    if (!this.#hasSubstitutes && this.#stream.hasRefusals) this.#tellAgain?.()
    if (kind === 'routes') {
      this.#revocation.resumeFrom(request.initialVersions[OPEN_CONNECTIONS])
      if (this.#catchUp()) this.#tellAgain?.()
    }
    this.#changed.resolve()
  }

  #warn({ kind, names, reason }: Refusal): void {
    this.#presence.refused()
    const facts = { proxy: this.#name.id, kind, names: names.join(', '), reason }
    const subject = `${facts.proxy} ${kind} ${facts.names} ${reason}`
    sharedOf(this.#dependencies).warnings.warn(subject, 'Envoy rejected an xDS update (NACK)', facts)
  }

  #tell(ruleset: ProxyRuleset, encoder: ResourceEncoder): void {
    const context = { envoy: this.#envoy, messages: encoder.messages }
    const treatment = treatmentOf(ruleset)
    const { told, problems } = this.#withNewEndpoints(ruleset, encoder) ?? this.#whole(ruleset, encoder, treatment)
    const onProblem = () => undefined
    const plain = () => withRevocation(ruleset, plainResourcesFor(ruleset, { ...context, onProblem }))
    const substitutes = this.#stream.hasRefusals ? encoder.encode(plain(), undefined, onProblem) : undefined
    this.#hasSubstitutes = substitutes !== undefined
    this.#memory.granted(Object.values(told).reduce((sum, { size }) => sum + size, 0))
    this.#told = told
    this.#catchUp()
    this.#stream.update(this.#withRevocationRoutes(told, ruleset, encoder), substitutes, treatment, encoder)
    const known = new Set(this.#problems.map((problem) => JSON.stringify(problem)))
    this.#problems = problems
    for (const problem of problems) if (!known.has(JSON.stringify(problem))) this.#warn(problem)
  }

  #whole(ruleset: ProxyRuleset, encoder: ResourceEncoder, treatment: Treatment): Meant {
    const problems: Refusal[] = []
    const onProblem = (problem: Refusal) => void problems.push(problem)
    const context = { envoy: this.#envoy, messages: encoder.messages, onProblem }
    const rendered = resourcesFor(ruleset, context)
    const previous = this.#endpoints?.ruleset
    const quiet = { ...context, onProblem: () => undefined }
    if (previous) this.#revocation.configChanged(previous, ruleset, () => resourcesFor(previous, quiet))
    const resources = this.#revocation.apply(ruleset, rendered)
    this.#endpoints = { ruleset, endpoints: resources.endpoints }
    return { told: encoder.encode(resources, this.#told, onProblem, treatment), problems }
  }

  /** Fast path for an update that changes only endpoints. @returns undefined if anything else has changed */
  #withNewEndpoints(ruleset: ProxyRuleset, encoder: ResourceEncoder): Meant | undefined {
    const endpoints = this.#endpoints && newEndpoints(ruleset, this.#endpoints)
    if (!endpoints || !this.#told) return undefined
    let isWritten = true
    const encoded = encoder.encodeKind('endpoints', endpoints, undefined, () => {
      isWritten = false
    })
    if (!isWritten) return undefined
    this.#endpoints = { ruleset, endpoints }
    return { told: { ...this.#told, endpoints: encoded }, problems: this.#problems }
  }

  /** @returns whether Envoy missed a change of intentions while it was disconnected */
  #catchUp(): boolean {
    const version = this.#told?.routes.get(OPEN_CONNECTIONS)?.version
    return this.#endpoints !== undefined && this.#revocation.catchUp(this.#endpoints.ruleset, version)
  }

  #withRevocationRoutes(told: EncodedResources, ruleset: ProxyRuleset, encoder: ResourceEncoder): EncodedResources {
    const table = told.routes.has(OPEN_CONNECTIONS) && this.#revocation.activeRoutes(ruleset)
    if (!table) return told
    const encoded = encoder.encodeKind('routes', [table], undefined, () => undefined)
    return { ...told, routes: new Map([...told.routes, ...encoded]) }
  }

  /** @returns whether the desired resources have changed */
  #stepRevocation(): boolean {
    const { clock } = this.#dependencies
    const nowMs = clock.nowMs()
    const { changed, nextMs } = this.#revocation.step(nowMs, this.#stream.hasTaken('routes', OPEN_CONNECTIONS))
    this.#revocationTimer?.cancel()
    this.#revocationTimer = nextMs === undefined ? undefined : clock.after(nextMs - nowMs, () => this.wake())
    if (changed === 'nothing') return false
    // Disables the endpoints-only fast path for the next update.
    if (changed === 'all') this.#endpoints = undefined
    this.#tellAgain?.()
    return true
  }

  async listen(requests: AsyncIterator<Buffer>): Promise<void> {
    let isOpen = true
    while (isOpen) isOpen = await this.#takeNext(requests)
  }

  async #takeNext(requests: AsyncIterator<Buffer>): Promise<boolean> {
    const request = await nextRequest(requests)
    if (request) this.take(request)
    return request !== undefined
  }

  /** Watches the proxy config until the stream closes. @throws if the token is denied access to the proxy */
  async follow(token: string, signal: AbortSignal): Promise<void> {
    const { rulesets, clock } = this.#dependencies
    const encoder = await this.#dependencies.encoder()
    let known: RulesetAnswer | undefined
    while (!signal.aborted) {
      try {
        for await (const answer of rulesets.follow(this.#name, { signal, token, isEnvoy: true }, () => WAIT_MS)) {
          if (signal.aborted) return
          if (answer === known) continue
          this.#tell(answer.ruleset, encoder)
          this.#tellAgain = () => this.#tell(answer.ruleset, encoder)
          known = answer
          this.#changed.resolve()
        }
      } catch (error) {
        if (error instanceof HanseError && error.status === 403) throw error
        if (meshError.is(error, 'UNKNOWN_PROXY')) await rulesets.registered(this.#name, signal)
        else {
          const facts = { proxy: this.#name.id, error: messageOf(error) }
          sharedOf(this.#dependencies).warnings.warn(
            facts.proxy,
            'failed to build the xDS configuration for Envoy',
            facts,
          )
          await sleep(clock, RETRY_MS, signal).catch(() => undefined)
        }
      }
    }
  }

  /** Returns the next responses to send; there may be none after a change. */
  async next(signal: AbortSignal): Promise<readonly DeltaResponse[]> {
    if (this.#waits) {
      await this.#changed.promise
      this.#changed = Promise.withResolvers()
      if (signal.aborted) return []
    }
    const { clock } = this.#dependencies
    const nowMs = clock.nowMs()
    const responses = this.#stream.next(nowMs)
    const { wakeMs } = this.#stream
    this.#waitEnds?.cancel()
    this.#waitEnds = wakeMs === undefined ? undefined : clock.after(wakeMs - nowMs, () => this.wake())
    for (const fault of this.#stream.takeFaults()) this.#warn(fault)
    this.#scheduleResend()
    this.#waits = responses.length > 0 || !this.#stepRevocation()
    return responses
  }

  /** NACKed resources have their own retry timer, which config updates do not postpone. */
  #scheduleResend(): void {
    if (this.#resend || !this.#stream.hasRefusals) return
    this.#resend = this.#dependencies.clock.after(this.#resendMs, () => {
      this.#resend = undefined
      this.#resendMs = Math.min(2 * this.#resendMs, RESEND_MS.longest)
      this.#stream.retry()
      this.wake()
    })
  }
}
