/**
 * The `-wait` flag: waits until the proxies of all datacenters have acknowledged a change.
 */
import {
  errorMessageOf,
  escapeLine,
  isUnknownRpcMethod,
  joinLines,
  MINUTE_MS,
  raceWithAbort,
  sleep,
  splitQualifiedName,
  systemClock,
} from '#base'
import { PROXY_ACKNOWLEDGEMENTS_RESOURCE } from '#client'
import { AcknowledgementsReply, type DeniedCaller, type ProxyStatus } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import type { CommandContext, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'

const DEFAULT_TIMEOUT_MS = MINUTE_MS
const POLL_MS = { first: 50, longest: 1_000 }
/** How long a request may take beyond the timeout, so that even `-timeout 0s` gets one result. */
const LAST_REQUEST_MS = 3_000

/** The exit status of a command whose change is stored, but is not known to be in effect. */
export const NOT_ACKNOWLEDGED = 2
export const WAIT_EXITS = {
  [NOT_ACKNOWLEDGED]:
    'with -wait: a proxy or datacenter has not acknowledged the change in time, no proxy enforces a deny, another entry overrides the change, or a denied caller can still call',
}
export const WAIT_FLAGS: FlagSpecs = {
  wait: { kind: 'bool', help: 'Wait until the affected proxies of all datacenters have acknowledged the change' },
  timeout: { kind: 'string', value: 'duration', help: 'How long -wait waits (default: 1m)' },
}

/** A change of a config entry. Without `kind`, all changes so far, for the proxies of the service `name` or for all. */
export interface Change {
  readonly kind: string
  readonly name: string
  /** For intentions, the sources that may have gained access. */
  readonly callers?: readonly string[]
  /** For intentions, the sources that have changed. Without any, all may have. */
  readonly sources?: readonly string[]
  /** If not empty, the only datacenter whose `sources` are meant. */
  readonly sourceDatacenter?: string
  /** The callers that the change denies. It is not confirmed while one of them can still call. */
  readonly denied?: readonly DeniedCaller[]
  /** The callers whose allow the change removes. They may rely on another one, which deserves only a note. */
  readonly unlisted?: readonly DeniedCaller[]
  /** Whether the change sets the block of `denied`, or lifts one. */
  readonly isBlock?: boolean
  /** Whether only the queried datacenter is meant, which then does not need the primary. */
  readonly isLocal?: boolean
  /** A deny needs a proxy that serves `name`. Only an allow is confirmed despite instances that it does not reach. */
  readonly effect: 'allow' | 'deny' | 'unknown'
}

/** Returns when `-wait` ends, or undefined without that flag. Call it before the change. @throws ARGUMENTS, FLAG_VALUE */
export function waitTimeoutMs(flags: Flags): number | undefined {
  const timeoutMs = flags.durationMs('timeout')
  if (flags.bool('wait')) return timeoutMs ?? DEFAULT_TIMEOUT_MS
  if (timeoutMs !== undefined) throw cliError('ARGUMENTS', { message: '-timeout requires -wait' })
  return undefined
}

const isAcknowledged = ({ Index, Pending, Obstacles, Gaps }: AcknowledgementsReply, { effect }: Change): boolean =>
  Index > 0 && Pending === 0 && !Obstacles?.length && (effect === 'allow' || !Gaps?.length)

const isHidden = ({ HiddenBy }: AcknowledgementsReply): boolean => !!HiddenBy?.some(({ IsObstacle }) => IsObstacle)

/** Whether every datacenter has reported that it has no proxy for the change. One datacenter with a proxy is enough. */
const isUnserved = (results: readonly AcknowledgementsReply[]): boolean =>
  results.every(
    ({ Index, Obstacles, Acknowledged, Pending, NotServing }) =>
      Index > 0 && !Obstacles?.length && Acknowledged + Pending <= NotServing,
  )

/** Whether the results of all datacenters show that a change is in effect. */
export const isConfirmed = (results: readonly AcknowledgementsReply[], change: Change): boolean =>
  results.every((each) => isAcknowledged(each, change) && !isHidden(each)) &&
  !(change.effect === 'deny' && isUnserved(results))

/** Returns the last result of each datacenter. A deny also waits for its service's first proxy, which may be starting. */
export async function waitForAcknowledgements(
  agent: AgentApi,
  change: Change,
  deadlineMs: number,
  signal: AbortSignal,
): Promise<readonly AcknowledgementsReply[]> {
  for (;;) {
    const results = await pollDatacenters(agent, change, deadlineMs, signal)
    const leftMs = deadlineMs - systemClock.nowMs()
    if (isConfirmed(results, change) || leftMs <= 0) return results
    await sleep(systemClock, Math.min(POLL_MS.longest, leftMs), signal)
  }
}

const checkedCallers = ({ denied, unlisted = [] }: Change) => (denied?.length ? denied : unlisted)

const queryOf = (change: Change) => ({
  kind: change.kind,
  name: change.name,
  caller: change.callers,
  source: change.sources,
  'source-datacenter': change.sourceDatacenter || undefined,
  denied: checkedCallers(change).map(({ Datacenter, Name }) => `${Datacenter}/${Name}`),
  block: change.isBlock,
  local: change.isLocal,
})

/** Datacenters are polled independently, so that none delays another. */
async function pollDatacenters(
  agent: AgentApi,
  change: Change,
  deadlineMs: number,
  signal: AbortSignal,
): Promise<readonly AcknowledgementsReply[]> {
  const { isLocal } = change
  const late = new AbortController()
  const timer = systemClock.after(Math.max(0, deadlineMs - systemClock.nowMs()) + LAST_REQUEST_MS, () =>
    late.abort(new Error('it did not respond')),
  )
  const polls = new Map<string, Promise<AcknowledgementsReply>>()
  const poll = async (dc: string | undefined) => {
    let last = AcknowledgementsReply.of({ Datacenter: dc ?? '' })
    let isNamed = dc !== undefined
    for (let pauseMs = POLL_MS.first; ; pauseMs = Math.min(2 * pauseMs, POLL_MS.longest)) {
      try {
        // If the hiding entry changes meanwhile, the proxies must acknowledge that too.
        const at = isHidden(last) ? 0 : last.Index
        const query = { dc, ...queryOf(change), at }
        const request = agent.get('its state is unknown', PROXY_ACKNOWLEDGEMENTS_RESOURCE, query)
        last = await raceWithAbort(request, late.signal)
        if (!isNamed) polls.set(last.Datacenter, polls.get('') ?? Promise.resolve(last))
        isNamed = true
        for (const other of (!isLocal && last.Datacenters) || []) if (!polls.has(other)) polls.set(other, poll(other))
      } catch (error) {
        signal.throwIfAborted()
        last = AcknowledgementsReply.of({
          Datacenter: last.Datacenter,
          Index: isHidden(last) ? 0 : last.Index,
          Obstacles: [obstacleOf(error)],
        })
      }
      const leftMs = deadlineMs - systemClock.nowMs()
      if (isAcknowledged(last, change) || leftMs <= 0) return last
      await sleep(systemClock, Math.min(pauseMs, leftMs), signal)
    }
  }
  try {
    polls.set('', poll(undefined))
    // Each datacenter may name further ones.
    for (let awaited = 0; awaited < polls.size;) {
      awaited = polls.size
      await Promise.allSettled(polls.values())
    }
    const results = await Promise.all(new Set(polls.values()))
    return results.sort((one, other) => (one.Datacenter < other.Datacenter ? -1 : 1))
  } finally {
    timer.cancel()
  }
}

function obstacleOf(error: unknown): string {
  const text = errorMessageOf(error)
  if (text.includes('this token is local to'))
    return 'its state is unknown, because the token is local to another datacenter: wait in the primary datacenter'
  const isConsul = isUnknownRpcMethod(text.slice(text.indexOf('(') + 1)) || /\b404\b/.test(text)
  return isConsul ? 'its state is unknown: its servers or the agent run Consul' : text
}

/** Describes a proxy that is not current. */
export function describeProxyState({ ID, Node, State, StateSince, Reason }: ProxyStatus): string {
  return `Proxy "${ID}" on node ${Node} is ${State}${StateSince === '' ? '' : ` since ${StateSince}`}: ${Reason}`
}

const proxies = (count: number) => `${count} ${count === 1 ? 'proxy' : 'proxies'}`

function describeUnserved(results: readonly AcknowledgementsReply[], { kind, name }: Change): string {
  const where = results.map(({ Datacenter }) => Datacenter).join(', ')
  if (name === '' || (kind !== '' && kind !== 'service-intentions'))
    return `No connected proxy is affected in ${where}.`
  const similar = [...new Set(results.flatMap(({ SimilarNames }) => SimilarNames ?? []))]
    .map(splitQualifiedName)
    .map((each) => `"${each.namespace}/${each.name}"`)
  return `No connected proxy serves "${name}" in ${where}.${similar.length > 0 ? ` Did you mean ${similar.join(' or ')}?` : ''}`
}

const BLOCK_HINT = 'To shut a caller out whatever the intentions say, run: hanse intention block SOURCE [DESTINATION]'

const DIRECT_CONNECTIONS_NOTE =
  'if a caller connected to a Destination without its gateway, that connection stays open until you restart the caller or enforce egress'

const ignoresBlock = ({ Index, ChecksCalls }: AcknowledgementsReply, { isBlock, denied }: Change): boolean =>
  !!isBlock && !!denied?.length && Index > 0 && !ChecksCalls

/** Describes where the callers that a change denies can still call. */
const describeOpenCalls = (results: readonly AcknowledgementsReply[], change: Change): readonly string[] =>
  results.flatMap((result) =>
    (ignoresBlock(result, change)
      ? ['its servers do not confirm that they apply blocks']
      : (result.OpenCalls ?? [])
    ).map((line) => `${result.Datacenter}: ${line}`),
  )

function warnOfOpenCalls(lines: readonly string[], { isBlock }: Change, warn: CommandContext['warn'], prefix = '') {
  const heading = isBlock ? 'The block does not stop every call:' : 'The deny does not stop every call:'
  const all = [prefix + heading, ...lines.map((line) => `  ${line}`), ...(isBlock ? [] : [BLOCK_HINT])]
  if (lines.length > 0) warn(joinLines(all))
}

/** Prints the results of waitForAcknowledgements(). @returns the exit status */
export function reportAcknowledgements(
  results: readonly AcknowledgementsReply[],
  change: Change,
  { print, warn }: Pick<CommandContext, 'print' | 'warn'>,
): number {
  const done = results
    .filter((each) => isAcknowledged(each, change) && !isHidden(each) && !ignoresBlock(each, change))
    .map((each) => `${proxies(each.Acknowledged)} in ${each.Datacenter}`)
  const unserved = isUnserved(results) ? [describeUnserved(results, change)] : []
  const hidingOf = ({ HiddenBy }: AcknowledgementsReply) => (HiddenBy ?? []).map(({ Text }) => Text)
  const openCalls = describeOpenCalls(results, change)
  const failures = change.denied?.length ? openCalls : []
  warnOfOpenCalls(failures, change, warn)
  if (isConfirmed(results, change) && failures.length > 0) {
    if (done.length > 0) warn(escapeLine(`It stops the other calls: acknowledged by ${done.join(', ')}.`))
    return NOT_ACKNOWLEDGED
  }
  if (isConfirmed(results, change)) {
    const which = change.isLocal ? 'the affected proxies of this datacenter' : 'all affected proxies'
    print(escapeLine(`Acknowledged by ${which}: ${done.join(', ')}.`))
    const gaps = results.flatMap((each) =>
      [...(each.Gaps ?? []), ...hidingOf(each)].map((gap) => `${each.Datacenter}: ${gap}`),
    )
    const keepsDirect = change.effect === 'deny' && results.some((each) => each.MayKeepDirectConnections)
    for (const note of [...unserved, ...gaps, ...openCalls, ...(keepsDirect ? [DIRECT_CONNECTIONS_NOTE] : [])])
      warn(escapeLine(`Note: ${note}`))
    return 0
  }
  const lines = results.flatMap((result) => {
    const { Datacenter, Pending, Proxies, Obstacles, Gaps } = result
    const others = Pending - (Proxies?.length ?? 0)
    return [
      ...(Obstacles ?? []),
      ...(Gaps ?? []),
      ...hidingOf(result),
      ...(Proxies ?? []).map(describeProxyState),
      ...(others > 0 ? [`${proxies(others)} not listed here, or hidden from this token, did not acknowledge`] : []),
    ].map((line) => `  ${Datacenter || 'the local datacenter'}: ${line}`)
  })
  const rest = done.length === 0 || unserved.length > 0 ? unserved : [`Acknowledged by ${done.join(', ')}.`]
  warn(
    joinLines([
      `Timed out: the change is not known to be in effect ${change.isLocal ? 'here' : 'everywhere'}.`,
      ...lines,
      ...rest,
    ]),
  )
  return NOT_ACKNOWLEDGED
}

/** Without `-wait`, warns of the calls that stay open in the queried datacenter. The change is stored, so this cannot fail. */
async function checkOnce(agent: AgentApi, change: Change, { warn }: CommandContext): Promise<void> {
  if (!change.denied?.length) return
  // With an index, a secondary does not catch up with the primary. The write has already waited for that.
  const query = { ...queryOf(change), at: 1 }
  const result = await agent.get('', PROXY_ACKNOWLEDGEMENTS_RESOURCE, query).catch(() => undefined)
  if (result) warnOfOpenCalls(describeOpenCalls([result], change), change, warn, 'Warning: ')
}

/** Implements `-wait` for a command that has written these changes. @returns the exit status */
export async function awaitChanges(
  agent: AgentApi,
  changes: readonly Change[],
  timeoutMs: number | undefined,
  context: CommandContext,
): Promise<number> {
  if (timeoutMs === undefined) {
    for (const change of changes) await checkOnce(agent, change, context)
    return 0
  }
  const deadlineMs = systemClock.nowMs() + timeoutMs
  const { isPerDatacenterKind } = await import('#mesh')
  let status = 0
  for (const each of changes) {
    const change = isPerDatacenterKind(each.kind) ? { ...each, isLocal: true } : each
    const results = await waitForAcknowledgements(agent, change, deadlineMs, context.signal)
    status = Math.max(status, reportAcknowledgements(results, change, context))
  }
  return status
}
