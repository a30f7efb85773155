/**
 * The watch types: the blocking query behind each type, and the part of its response that the handler receives.
 */
import { type BlockingQuery, encodePathSegment, type QueryParams } from '#client'
import { type JsonValue, parseGoJson } from '#codec'
import { watchError } from './errors.ts'

/** A watch as specified on the command line or in a configuration file. An empty string counts as unset. */
export interface WatchParameters {
  readonly type?: string | undefined
  readonly key?: string | undefined
  readonly prefix?: string | undefined
  readonly name?: string | undefined
  readonly service?: string | undefined
  readonly serviceId?: string | undefined
  readonly tag?: string | readonly string[] | undefined
  readonly passingOnly?: boolean | undefined
  readonly state?: string | undefined
  readonly filter?: string | undefined
}

/** The blocking query of a watch, with the function that extracts the handler's input from its response. */
export interface WatchQuery extends BlockingQuery {
  readonly query: QueryParams
  /** Extracts the handler's input. `body` is undefined if the resource does not exist. */
  pick(body: string | undefined): JsonValue
  /**
   * The name of the field that identifies an event. Set only for watches whose response lists events instead of state,
   * so that the handler gets each event only once.
   */
  readonly newsBy?: string
}

const whole = (body: string | undefined): JsonValue =>
  body === undefined ? null : parseGoJson(body, Number.POSITIVE_INFINITY)

function first(body: string | undefined): JsonValue {
  const list = whole(body)
  return Array.isArray(list) ? (list[0] ?? null) : list
}

/** Returns the value of a required watch parameter. @throws WATCH_PARAMETER_MISSING */
function required(type: string, parameter: string, value: string | undefined): string {
  if (value === undefined || value === '') throw watchError('WATCH_PARAMETER_MISSING', { type, parameter })
  return value
}

type Make = (parameters: WatchParameters, type: string) => WatchQuery

const TYPES: Readonly<Record<string, Make>> = {
  key: ({ key }, type) => ({ path: `/v1/kv/${keyPath(required(type, 'key', key))}`, query: {}, pick: first }),
  keyprefix: ({ prefix }, type) => ({
    path: `/v1/kv/${keyPath(required(type, 'prefix', prefix))}`,
    query: { recurse: true },
    pick: whole,
  }),
  services: ({ filter }) => ({ path: '/v1/catalog/services', query: { filter }, pick: whole }),
  nodes: ({ filter }) => ({ path: '/v1/catalog/nodes', query: { filter }, pick: whole }),
  service: ({ service, filter, tag, passingOnly }, type) => ({
    path: `/v1/health/service/${encodePathSegment(required(type, 'service', service))}`,
    query: { filter, tag, passing: passingOnly },
    pick: whole,
  }),
  checks: ({ service, state, filter }) => {
    const path = service
      ? `/v1/health/checks/${encodePathSegment(service)}`
      : `/v1/health/state/${encodePathSegment(state || 'any')}`
    return { path, query: { filter }, pick: whole }
  },
  event: ({ name }) => ({ path: '/v1/event/list', query: { name }, pick: whole, newsBy: 'ID' }),
  connect_roots: () => ({ path: '/v1/agent/connect/ca/roots', query: {}, pick: whole }),
  connect_leaf: ({ service }, type) => ({
    path: `/v1/agent/connect/ca/leaf/${encodePathSegment(required(type, 'service', service))}`,
    query: {},
    pick: whole,
  }),
  agent_service: ({ serviceId, service }, type) => ({
    path: `/v1/agent/service/${encodePathSegment(required(type, 'service', serviceId || service))}`,
    query: {},
    by: 'hash',
    pick: whole,
  }),
}

export const WATCH_TYPES: readonly string[] = Object.keys(TYPES)

/** URL-encodes a KV key, leaving its slashes as path separators. */
const keyPath = (key: string): string => key.split('/').map(encodePathSegment).join('/')

/** Returns the blocking query for a watch. @throws WATCH_NO_TYPE, WATCH_TYPE_UNKNOWN, WATCH_PARAMETER_MISSING */
export function buildWatchQuery(parameters: WatchParameters): WatchQuery {
  const { type = '' } = parameters
  if (type === '') throw watchError('WATCH_NO_TYPE', {})
  const make = Object.hasOwn(TYPES, type) ? TYPES[type] : undefined
  if (make === undefined) throw watchError('WATCH_TYPE_UNKNOWN', { type, known: WATCH_TYPES })
  return make(parameters, type)
}
