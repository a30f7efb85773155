/**
 * Tells one Envoy its configuration, for as long as it stays: who it is comes with its first request, what it must know from its
 * ruleset, and each change of that is said as far as Envoy is ready for it.
 *
 * What cannot be made for now leaves Envoy with what it has. Only who may not have a ruleset any more is sent away.
 */
import { aclError } from '#acl'
import { type Clock, HanseError, type Logger, messageOf, sleep, type Timer } from '#base'
import { meshError, type ProxyRuleset } from '#mesh'
import { GRPC_STATUS, type GrpcCall, GrpcError } from '#net'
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
  isGuard,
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
import type { DeltaResponse, EncodedResources, Refusal } from './exchange.ts'
import { type EnvoyNode, type ReadRequest, readNode, readRequest, responseBytes } from './wire.ts'

/** The metadata that carries the proxy's token. */
const TOKEN = 'x-consul-token'
/** How long one question for a ruleset waits: after it, rights are asked for anew. */
const WAIT_MS = 300_000
/** The pause before a ruleset is asked for again that could not be made. */
const RETRY_MS = 1_000
/** Gateways that decide nothing go on with what they had. */
const decidesWhoCalls = (ruleset: ProxyRuleset): boolean =>
  isGuard(ruleset) || ('Extensions' in ruleset && ruleset.Extensions.some(({ Required }) => Required))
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
  try {
    serving = await opened(dependencies, requests)
    if (!serving) return
    void serving.follow(call.metadata(TOKEN), ended.signal).catch(end)
    void serving.listen(requests).then(() => end(undefined), end)
    const { signal } = ended
    signal.addEventListener('abort', () => serving?.wake(), { once: true })
    // `yield*` of another generator would keep the last answer until there is another.
    while (!signal.aborted) for (const response of await serving.next(signal)) yield responseBytes(response)
    if (ended.signal.reason instanceof Error) throw ended.signal.reason
  } catch (error) {
    throw error instanceof GrpcError ? error : new GrpcError(statusOf(error), messageOf(error), error)
  } finally {
    end(undefined)
    call.signal.removeEventListener('abort', onGone)
    serving?.end()
  }
}

/**
 * Takes the first request, which says who asks. No function that goes on for as long as the stream may have a request in a variable:
 * one takes some 50 KB, and would stay.
 */
async function opened(dependencies: DeltaDependencies, requests: AsyncIterator<Buffer>): Promise<Serving | undefined> {
  const first = await nextRequest(requests)
  if (!first) return undefined
  const node = readNode(first.node ?? new Uint8Array())
  if (node.id === '') throw new GrpcError(GRPC_STATUS.invalidArgument, 'the first request names no node')
  const serving = new Serving(dependencies, node)
  serving.take(first)
  return serving
}

/** A proxy that is registered elsewhere than at this server names its node. */
function nameOf({ id, metadata }: EnvoyNode): NamedProxy {
  const node = metadata['node_name']
  return typeof node === 'string' && node !== '' ? { id, node } : { id }
}

async function nextRequest(requests: AsyncIterator<Buffer>): Promise<ReadRequest | undefined> {
  const { value, done } = await requests.next()
  if (done) return undefined
  try {
    return readRequest(value)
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
  readonly #stream = new DeltaStream()
  /** What of its configuration cannot be told. */
  #problems: readonly Refusal[] = []
  #endpoints: ToldEndpoints | undefined
  #told: EncodedResources | undefined
  readonly #ended = new EndedConnections()
  #endsNext: Timer | undefined
  /** Connections that end since their service's requests are looked at now. */
  #earlier: EarlierConnections | undefined
  /** The version of what another server has told this Envoy of open connections; undefined once that is compared. */
  #toldBefore: string | undefined
  /** Tells the same ruleset again, with what takes the place of what Envoy refuses. */
  #tellAgain: (() => void) | undefined
  #changed = Promise.withResolvers<void>()
  /** Whether nothing more may be said before something changes. */
  #waits = false

  constructor(dependencies: DeltaDependencies, node: EnvoyNode) {
    this.#dependencies = dependencies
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
    this.#endsNext?.cancel()
  }

  take({ kind, typeUrl, ...request }: ReadRequest): void {
    const { log } = this.#dependencies
    if (!kind) {
      log.debug('Envoy asks for what is not served', { proxy: this.#name.id, type: typeUrl })
      return
    }
    const refusal = this.#stream.request({ kind, ...request })
    if (refusal) {
      this.#warn(refusal)
      this.#tellAgain?.()
    }
    if (kind === 'routes') {
      this.#toldBefore ??= request.initialVersions[OPEN_CONNECTIONS]
      this.#endMissed()
    }
    this.#changed.resolve()
  }

  #warn({ kind, names, reason }: Refusal): void {
    this.#presence.refused()
    const facts = { proxy: this.#name.id, kind, names: names.join(', '), reason }
    this.#dependencies.log.warn('Envoy does not take its configuration', facts)
  }

  #tell(ruleset: ProxyRuleset, encoder: ResourceEncoder): void {
    const context = { envoy: this.#envoy, messages: encoder.messages }
    const { told, problems } = this.#withNewEndpoints(ruleset, encoder) ?? this.#whole(ruleset, encoder)
    const onProblem = () => undefined
    const substitutes =
      this.#stream.refusals.length === 0
        ? undefined
        : encoder.encode(
            withIntentionsKept(ruleset, plainResourcesFor(ruleset, { ...context, onProblem })),
            undefined,
            onProblem,
          )
    this.#told = told
    this.#endMissed()
    this.#stream.update(this.#withEnded(told, ruleset, encoder), substitutes, decidesWhoCalls(ruleset))
    const known = new Set(this.#problems.map((problem) => JSON.stringify(problem)))
    this.#problems = problems
    for (const problem of problems) if (!known.has(JSON.stringify(problem))) this.#warn(problem)
  }

  #whole(ruleset: ProxyRuleset, encoder: ResourceEncoder): Meant {
    const problems: Refusal[] = []
    const onProblem = (problem: Refusal) => void problems.push(problem)
    const context = { envoy: this.#envoy, messages: encoder.messages, onProblem }
    const made = withIntentionsKept(ruleset, resourcesFor(ruleset, context))
    if (this.#endpoints) this.#endEarlier(this.#endpoints.ruleset, ruleset, encoder)
    const resources = this.#earlier ? besideEarlier(ruleset, made, this.#earlier) : made
    this.#endpoints = { ruleset, endpoints: resources.endpoints }
    return { told: encoder.encode(resources, this.#told, onProblem), problems }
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

  /** Another server may have let in callers that may not connect now: which ones is not known here. */
  #endMissed(): void {
    const now = this.#told?.routes.get(OPEN_CONNECTIONS)?.version
    if (now === undefined || this.#toldBefore === undefined || !this.#endpoints) return
    if (now !== this.#toldBefore) this.#ended.add(endableServices(this.#endpoints.ruleset))
    this.#toldBefore = undefined
  }

  #withEnded(told: EncodedResources, ruleset: ProxyRuleset, encoder: ResourceEncoder): EncodedResources {
    if (this.#ended.now.size === 0 || !told.routes.has(OPEN_CONNECTIONS)) return told
    const ended = encoder.encodeKind('routes', [openConnections(ruleset, this.#ended.now)], undefined, () => undefined)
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
    const { rulesets, clock, log } = this.#dependencies
    const encoder = await this.#dependencies.encoder()
    let known: RulesetAnswer | undefined
    let quietUntil = clock.nowMs() + WAIT_MS
    const quietMs = () => quietUntil - clock.nowMs()
    while (!signal.aborted) {
      try {
        for await (const answer of rulesets.follow(this.#name, { signal, token }, quietMs)) {
          if (signal.aborted) return
          if (answer !== known) {
            this.#tell(answer.ruleset, encoder)
            this.#tellAgain = () => this.#tell(answer.ruleset, encoder)
            known = answer
          } else if (quietMs() <= 0) this.#stream.retry()
          else continue
          quietUntil = clock.nowMs() + WAIT_MS
          this.#changed.resolve()
        }
      } catch (error) {
        if (error instanceof HanseError && error.status === 403) throw error
        if (meshError.is(error, 'UNKNOWN_PROXY')) await rulesets.registered(this.#name, signal)
        else {
          log.warn('cannot tell Envoy its configuration', { proxy: this.#name.id, error: messageOf(error) })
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
    const responses = this.#stream.next()
    this.#waits = responses.length > 0 || !this.#endConnections()
    return responses
  }
}
