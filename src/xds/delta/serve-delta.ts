/**
 * Tells one Envoy its configuration, for as long as it stays: who it is comes with its first request, what it must know from its
 * ruleset, and each change of that is said as far as Envoy is ready for it.
 *
 * What cannot be made for now leaves Envoy with what it has. Only who may not have a ruleset any more is sent away.
 */
import { aclError } from '#acl'
import { type Clock, HanseError, type Logger, MadeOnce, messageOf, networkOf, sleep, type Timer } from '#base'
import { meshError, type ProxyRuleset } from '#mesh'
import { GRPC_STATUS, type GrpcCall, GrpcError, LimitedLog } from '#net'
import type { NamedProxy, RulesetAnswer, Rulesets } from '#rulesets'
import type { ConnectedProxies, ProxyPresence } from '../connected-proxies.ts'
import { newEndpoints, type ToldEndpoints } from '../new-endpoints.ts'
import {
  besideEarlier,
  bothEarlier,
  type EarlierConnections,
  earlierConnections,
  startingToBeRead,
} from '../resources/earlier-connections.ts'
import { withRulesInRoutes } from '../resources/kept-connections.ts'
import type { ProxyResources } from '../resources/kinds.ts'
import {
  endableServices,
  OPEN_CONNECTIONS,
  openConnections,
  servicesLosingCallers,
  withEndableConnections,
} from '../resources/open-connections.ts'
import type { EnvoyBuild } from '../resources/render-context.ts'
import { plainResourcesFor, resourcesFor } from '../resources-for.ts'
import { DeltaStream } from './delta-stream.ts'
import type { ResourceEncoder } from './encoder.ts'
import { EndedConnections } from './ended-connections.ts'
import type { DeltaResponse, EncodedResources, Refusal, Treatment } from './exchange.ts'
import { StreamBudgets, StreamMemory } from './memory-budget.ts'
import { treatmentOf } from './treatment.ts'
import { type EnvoyNode, type ReadRequest, readNode, readRequest, responseBytes } from './wire.ts'

/** The metadata that carries the proxy's token. */
const TOKEN = 'x-consul-token'
/** How long one question for a ruleset waits: after it, rights are asked for anew. */
const WAIT_MS = 300_000
/** The pause before a ruleset is asked for again that could not be made. */
const RETRY_MS = 1_000
/** The pause before rejected resources are sent again. It doubles with each attempt. */
const RESEND_MS = { first: 1_000, longest: 30_000 }
/** Why a stream ends with which nothing is wrong. */
const OVER = 'over'
/** More streams than this are sent to other servers. */
export const MAX_STREAMS = 5_000

/** What streams are served with. */
export interface DeltaDependencies {
  readonly rulesets: Rulesets
  readonly proxies: ConnectedProxies
  /** Loaded with the first stream. */
  readonly encoder: () => Promise<ResourceEncoder>
  readonly clock: Clock
  readonly log: Logger
}

/** What all streams of a server share, made with the first. */
const shared = new MadeOnce<{ readonly budgets: StreamBudgets; readonly warnings: LimitedLog }>()
const sharedOf = ({ proxies, log, clock }: DeltaDependencies) =>
  shared.get([proxies], () => ({ budgets: new StreamBudgets(), warnings: new LimitedLog(log, clock) }))

/** Opens the account of a stream before any of its requests is read. @throws GrpcError */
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

/** Answers one stream. @throws GrpcError */
export async function* serveDelta(dependencies: DeltaDependencies, call: GrpcCall): AsyncGenerator<Buffer> {
  if (dependencies.proxies.count >= MAX_STREAMS) {
    throw new GrpcError(GRPC_STATUS.resourceExhausted, 'this server has too many xDS streams open, please try another')
  }
  const ended = new AbortController()
  const end = (reason: unknown) => ended.abort(reason ?? OVER)
  const onGone = () => end(call.signal.reason instanceof GrpcError ? call.signal.reason : OVER)
  call.signal.addEventListener('abort', onGone, { once: true })
  // The call has waited for this code to be loaded.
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
      // `yield*` of another generator would keep the last answer until there is another.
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
 * Takes the first request, which says who asks. No function that goes on for as long as the stream may have a request in a variable:
 * one takes some 50 KB, and would stay.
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
  if (node.id === '') throw new GrpcError(GRPC_STATUS.invalidArgument, 'the first request names no node')
  const serving = new Serving(dependencies, node, memory)
  try {
    serving.take(first)
  } catch (error) {
    serving.end()
    throw error
  }
  return serving
}

/** Undefined where the stream ends before the request is complete. */
function firstRequest(requests: AsyncIterator<Buffer>, signal: AbortSignal): Promise<ReadRequest | undefined> {
  const { promise, resolve, reject } = Promise.withResolvers<ReadRequest | undefined>()
  const onEnd = () => resolve(undefined)
  if (signal.aborted) onEnd()
  signal.addEventListener('abort', onEnd, { once: true })
  nextRequest(requests).then(resolve, reject)
  return promise.finally(() => signal.removeEventListener('abort', onEnd))
}

/** A proxy that is registered elsewhere than at this server names its node. */
const nameOf = ({ id, nodeName: node }: EnvoyNode): NamedProxy => (node === '' ? { id } : { id, node })

async function nextRequest(requests: AsyncIterator<Buffer>): Promise<ReadRequest | undefined> {
  const { value, done } = await requests.next()
  return done ? undefined : readable(() => readRequest(value))
}

function readable<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw new GrpcError(GRPC_STATUS.invalidArgument, `the request cannot be read: ${messageOf(error)}`, error)
  }
}

function statusOf(error: unknown) {
  if (aclError.is(error, 'ACL_NOT_FOUND')) return GRPC_STATUS.unauthenticated
  return error instanceof HanseError && error.status === 403 ? GRPC_STATUS.permissionDenied : GRPC_STATUS.internal
}

/** Has intentions hold for callers that are there already. */
const withIntentionsKept = (ruleset: ProxyRuleset, resources: ProxyResources): ProxyResources =>
  withEndableConnections(ruleset, withRulesInRoutes(resources))

/** What a ruleset means for one Envoy, and what of it cannot be told. */
interface Meant {
  readonly told: EncodedResources
  readonly problems: readonly Refusal[]
}

/** One stream under way: requests and rulesets come when they like, and what may be said is said one after the other. */
class Serving {
  readonly #dependencies: DeltaDependencies
  readonly #name: NamedProxy
  readonly #envoy: EnvoyBuild
  readonly #presence: ProxyPresence
  readonly #memory: StreamMemory
  readonly #stream = new DeltaStream()
  /** What of its configuration cannot be told. */
  #problems: readonly Refusal[] = []
  #endpoints: ToldEndpoints | undefined
  #told: EncodedResources | undefined
  readonly #ended = new EndedConnections()
  #endsNext: Timer | undefined
  /** Ends the stream's wait for clusters or endpoints. */
  #waitEnds: Timer | undefined
  #resend: Timer | undefined
  #resendMs = RESEND_MS.first
  /** Connections that end since their service's requests are looked at now. */
  #earlier: EarlierConnections | undefined
  /** The version of what another server has told this Envoy of open connections; undefined once that is compared. */
  #toldBefore: string | undefined
  /** Tells the same ruleset again, with what takes the place of what Envoy refuses. */
  #tellAgain: (() => void) | undefined
  #hasSubstitutes = false
  #changed = Promise.withResolvers<void>()
  /** Whether nothing more may be said before something changes. */
  #waits = false

  constructor(dependencies: DeltaDependencies, node: EnvoyNode, memory: StreamMemory) {
    this.#dependencies = dependencies
    this.#memory = memory
    this.#name = nameOf(node)
    this.#envoy = node
    const proxy = { id: node.id, node: this.#name.node ?? '', version: node.version }
    this.#presence = dependencies.proxies.add(proxy, () => [...this.#problems, ...this.#stream.refusals])
  }

  /** Has next() look again. */
  wake(): void {
    this.#changed.resolve()
  }

  end(): void {
    this.#presence.end()
    for (const timer of [this.#endsNext, this.#waitEnds, this.#resend]) timer?.cancel()
  }

  /** @throws GrpcError where the stream takes too much memory */
  take({ kind, typeUrl, ...request }: ReadRequest): void {
    const { log } = this.#dependencies
    const refusal = kind && this.#stream.request({ kind, ...request })
    const identityBytes = this.#name.id.length + (this.#name.node?.length ?? 0)
    this.#memory.keeps(identityBytes + this.#stream.clientBytes + (this.#toldBefore?.length ?? 0))
    if (!kind) {
      log.debug('Envoy asks for what is not served', { proxy: this.#name.id, type: typeUrl })
      return
    }
    if (refusal) {
      this.#warn(refusal)
      // A new fault does not inherit the long pauses of an old one.
      if (this.#resendMs > RESEND_MS.first) {
        this.#resend?.cancel()
        this.#resend = undefined
        this.#resendMs = RESEND_MS.first
      }
    }
    if (!this.#hasSubstitutes && this.#stream.hasRefusals) this.#tellAgain?.()
    if (kind === 'routes') {
      this.#toldBefore ??= request.initialVersions[OPEN_CONNECTIONS]
      if (this.#endMissed()) this.#tellAgain?.()
    }
    this.#changed.resolve()
  }

  #warn({ kind, names, reason }: Refusal): void {
    this.#presence.refused()
    const facts = { proxy: this.#name.id, kind, names: names.join(', '), reason }
    const subject = `${facts.proxy} ${kind} ${facts.names} ${reason}`
    sharedOf(this.#dependencies).warnings.warn(subject, 'Envoy does not take its configuration', facts)
  }

  #tell(ruleset: ProxyRuleset, encoder: ResourceEncoder): void {
    const context = { envoy: this.#envoy, messages: encoder.messages }
    const treatment = treatmentOf(ruleset)
    const { told, problems } = this.#withNewEndpoints(ruleset, encoder) ?? this.#whole(ruleset, encoder, treatment)
    const onProblem = () => undefined
    const plain = () => withIntentionsKept(ruleset, plainResourcesFor(ruleset, { ...context, onProblem }))
    const substitutes = this.#stream.hasRefusals ? encoder.encode(plain(), undefined, onProblem) : undefined
    this.#hasSubstitutes = substitutes !== undefined
    this.#memory.granted(Object.values(told).reduce((sum, { size }) => sum + size, 0))
    this.#told = told
    this.#endMissed()
    this.#stream.update(this.#withEnded(told, ruleset, encoder), substitutes, treatment, encoder)
    const known = new Set(this.#problems.map((problem) => JSON.stringify(problem)))
    this.#problems = problems
    for (const problem of problems) if (!known.has(JSON.stringify(problem))) this.#warn(problem)
  }

  #whole(ruleset: ProxyRuleset, encoder: ResourceEncoder, treatment: Treatment): Meant {
    const problems: Refusal[] = []
    const onProblem = (problem: Refusal) => void problems.push(problem)
    const context = { envoy: this.#envoy, messages: encoder.messages, onProblem }
    const made = withIntentionsKept(ruleset, resourcesFor(ruleset, context))
    if (this.#endpoints) this.#endEarlier(this.#endpoints.ruleset, ruleset, encoder)
    const resources = this.#earlier ? besideEarlier(ruleset, made, this.#earlier) : made
    this.#endpoints = { ruleset, endpoints: resources.endpoints }
    return { told: encoder.encode(resources, this.#told, onProblem, treatment), problems }
  }

  /** Ends the connections that a new ruleset leaves no right to go on as they are. */
  #endEarlier(before: ProxyRuleset, ruleset: ProxyRuleset, { messages }: ResourceEncoder): void {
    this.#ended.add(servicesLosingCallers(before, ruleset))
    const services = startingToBeRead(before, ruleset)
    if (services.size === 0) return
    const context = { envoy: this.#envoy, messages, onProblem: () => undefined }
    const earlier = earlierConnections(services, withIntentionsKept(before, resourcesFor(before, context)))
    if (!earlier) return
    // Those of another service may not have ended yet, and never would without their clusters.
    this.#earlier = this.#earlier ? bothEarlier(this.#earlier, earlier) : earlier
    this.#ended.add(earlier.services)
  }

  /** What was told before, with other endpoints; undefined where more has changed. */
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

  /** Another server may have let in callers that may not connect now: which ones is not known here. @returns whether it may have */
  #endMissed(): boolean {
    const now = this.#told?.routes.get(OPEN_CONNECTIONS)?.version
    if (now === undefined || this.#toldBefore === undefined || !this.#endpoints) return false
    const isMissed = now !== this.#toldBefore
    if (isMissed) this.#ended.add(endableServices(this.#endpoints.ruleset))
    this.#toldBefore = undefined
    return isMissed
  }

  #withEnded(told: EncodedResources, ruleset: ProxyRuleset, encoder: ResourceEncoder): EncodedResources {
    if (this.#ended.isOver || !told.routes.has(OPEN_CONNECTIONS)) return told
    const table = openConnections(ruleset, this.#ended.now, true)
    const ended = encoder.encodeKind('routes', [table], undefined, () => undefined)
    return { ...told, routes: new Map([...told.routes, ...ended]) }
  }

  /** Says which connections end now. @returns whether that is others than before */
  #endConnections(): boolean {
    const { clock } = this.#dependencies
    const before = this.#ended.now
    const nowMs = clock.nowMs()
    const nextMs = this.#ended.step(nowMs, this.#stream.hasTaken('routes', OPEN_CONNECTIONS))
    this.#endsNext?.cancel()
    this.#endsNext = nextMs === undefined ? undefined : clock.after(nextMs - nowMs, () => this.#changed.resolve())
    if (this.#earlier && this.#ended.isOver) {
      this.#earlier = undefined
      // All is made anew, without what they needed.
      this.#endpoints = undefined
    } else if (this.#ended.now === before) return false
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

  /** Follows the ruleset. @throws when the proxy may not have it */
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
          sharedOf(this.#dependencies).warnings.warn(facts.proxy, 'cannot tell Envoy its configuration', facts)
          await sleep(clock, RETRY_MS, signal).catch(() => undefined)
        }
      }
    }
  }

  /** What may be said after all that was said before; there may be nothing after a change. */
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
    this.#waits = responses.length > 0 || !this.#endConnections()
    return responses
  }

  /** Rejected resources have a timer of their own, which no change of the ruleset postpones. */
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
