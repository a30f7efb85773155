/**
 * /v1/event: fires user events into a datacenter and lists the events that this agent received.
 *
 * The list's index is the ID of its newest event, folded to 64 bits. This index is not monotonic, so a blocking query
 * returns whenever the index differs from `?index=`.
 */
import { uuid } from '#base'
import { blockingQueryClientKey } from '#cache'
import {
  compileRegex,
  EventFireRequest,
  encodeUserEvent,
  RegexCompileError,
  USER_EVENT_VERSION,
  UserEvent,
} from '#codec'
import { type AclPermissions, internal } from '#endpoints'
import type { AgentBackend } from '../agent-backend.ts'
import { apiError } from '../errors.ts'
import { parseReadOptions } from '../http/read-options.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import { aclFilteredHeaders, resolveRequestPermissions } from './agent-acl.ts'
import type { RouteContext } from './read-route.ts'

/**
 * Maximum request body size for a user event. Gossip allows only 512 bytes, including the event's other fields. This
 * limit is higher so that an oversized payload gets the specific error that says it is too large.
 */
const MAX_PAYLOAD_BYTES = 4_096
/** The index of a list without events. */
const NO_EVENT_INDEX = '1'

export function eventRoutes(context: RouteContext, agent: AgentBackend): Route[] {
  return [
    { pattern: '/v1/event/fire/', methods: { PUT: fireHandler(context) } },
    { pattern: '/v1/event/list', methods: { GET: listHandler(context, agent) } },
  ]
}

function fireHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const Name = request.rest
    if (Name === '') throw apiError('BAD_PARAMETER', { text: 'Missing name' })
    const filters = checkedFilters(request.query)
    const payload = await request.body(MAX_PAYLOAD_BYTES)
    const Payload = payload.length === 0 ? null : payload
    const event = UserEvent.of({ ID: uuid(context.random), Name, Payload, ...filters, Version: USER_EVENT_VERSION })
    const args = EventFireRequest.of({ Datacenter: request.datacenter, Name, Payload: encodeUserEvent(event) })
    await context.endpoints.call(internal.eventFire, args, request)
    return jsonResponse(UserEvent.toJson(event), request.pretty)
  })
}

/** Parses and validates an event's node, service and tag filters. @throws EVENT_INVALID with Consul's text */
function checkedFilters(query: URLSearchParams) {
  const filter = (parameter: string) => {
    const pattern = query.get(parameter) ?? ''
    try {
      compileRegex(pattern)
    } catch (error) {
      if (!(error instanceof RegexCompileError)) throw error
      const text = `Invalid ${parameter} filter: error parsing regexp: ${error.message}`
      throw apiError('EVENT_INVALID', { text }, error)
    }
    return pattern
  }
  const filters = { NodeFilter: filter('node'), ServiceFilter: filter('service'), TagFilter: filter('tag') }
  if (filters.TagFilter !== '' && filters.ServiceFilter === '') {
    throw apiError('EVENT_INVALID', { text: 'Cannot provide tag filter without service filter' })
  }
  return filters
}

/** Lists events. `?name=` filters by name, and `?index=` blocks until the newest matching event changes. */
function listHandler(context: RouteContext, agent: AgentBackend): RouteHandler {
  return uncachedHandler(async (request) => {
    const { MaxQueryTime } = parseReadOptions(request.query)
    const waitMs = context.endpoints.cappedWaitMs(MaxQueryTime)
    const name = request.query.get('name') ?? ''
    // Events that ACLs hide from the token do not change the index and do not wake a blocking query.
    const seenBy = ({ allows }: AclPermissions) => agent.events.list().filter((event) => allows.eventRead(event.Name))
    const listed = (permissions: AclPermissions) =>
      seenBy(permissions).filter((event) => name === '' || event.Name === name)
    const before = await resolveRequestPermissions(context, request)
    const known = request.query.get('index') ?? ''
    if (known !== '' && BigInt(known) !== 0n) {
      const same = () => BigInt(indexOf(listed(before))) === BigInt(known)
      const wait = (signal: AbortSignal) => nextEvent(context, agent, signal, waitMs, () => !same())
      if (same())
        await context.endpoints.waiterSlots.withSlot(
          blockingQueryClientKey(request.remoteAddress),
          request.signal,
          wait,
        )
    }
    // Resolve the token again, because it may have lost permissions while the query was blocked.
    const permissions = await resolveRequestPermissions(context, request)
    const events = listed(permissions)
    const filtered = aclFilteredHeaders(permissions, agent.events.list().length, seenBy(permissions).length)
    return jsonResponse(events.map(UserEvent.toJson), request.pretty, ['X-Consul-Index', indexOf(events), ...filtered])
  })
}

/** Resolves when `happened` returns true, on timeout, or when the signal is aborted. */
function nextEvent(
  { clock }: RouteContext,
  agent: AgentBackend,
  signal: AbortSignal,
  waitMs: number,
  happened: () => boolean,
): Promise<void> {
  return new Promise((resolve) => {
    const finish = () => {
      timer.cancel()
      stop()
      signal.removeEventListener('abort', finish)
      resolve()
    }
    const timer = clock.after(waitMs, finish)
    const stop = agent.events.onEvent(() => happened() && finish())
    signal.addEventListener('abort', finish, { once: true })
    if (signal.aborted) finish()
  })
}

/** Returns the XOR of the two halves of the newest event's ID, as an unsigned 64-bit number. */
function indexOf(events: readonly UserEvent[]): string {
  const digits = events.at(-1)?.ID.replaceAll('-', '') ?? ''
  if (!/^[0-9a-f]{32}$/i.test(digits)) return NO_EVENT_INDEX
  return String(BigInt(`0x${digits.slice(0, 16)}`) ^ BigInt(`0x${digits.slice(16)}`))
}
