/**
 * The matcher that selects a lane's filter chain by the caller's SPIFFE ID.
 */
import {
  DEFAULT_NAMESPACE,
  escapeRegex,
  intentionWildcardRank,
  isNamespaceWildcard,
  parseNamespaceWildcard,
} from '#base'
import { namespaceRegex } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import { anySpelling } from '../../resources/authorization/intentions.ts'
import { selectFilterChainAction } from '../../resources/connection-matchers.ts'
import { CLOSE_CONNECTION_CHAIN } from '../../resources/inbound/inbound-selection.ts'
import type { CallerTable } from './caller-table.ts'
import { OTHERS } from './grants.ts'
import { CALLER_STATE_KEY } from './public-chains.ts'

const CALLER = {
  name: 'caller',
  typed_config: packAny('envoy.extensions.matching.common_inputs.network.v3.FilterStateInput', {
    key: CALLER_STATE_KEY,
  }),
}
const CLOSED = CLOSE_CONNECTION_CHAIN.name!
const ANY_NAME = '[^/]+'
/** Keeps each regex far below RE2's program size limit. */
const MAX_SOURCES_PER_REGEX = 200
/**
 * From this many namespaces or sources on, they are matched as substrings. A compiled regex takes about 10 kB, and Envoy
 * keeps the matcher of each replaced listener for ten minutes. Substrings need one more regex for each connection.
 */
const MANY = { namespaces: 4, sources: 10 }
/** A service name that a URI does not escape, and whose case Envoy can ignore. */
const PLAIN_NAME = /^[\w.-]+$/

const callerIs = (value_match: Message<'xds.type.matcher.v3.StringMatcher'>) => ({
  single_predicate: { input: CALLER, value_match },
})

const ID_START = `spiffe://${ANY_NAME}/ns/default`
/**
 * Enough once malformed IDs are closed. After an ambiguous start, RE2 builds no one-pass table, which takes several kB for
 * each name in each replaced listener.
 */
const ANY_START = '(?s:.*)'

const callerMatches = (start: string, datacenter: string, service: string) =>
  callerIs({ safe_regex: { google_re2: {}, regex: `${start}/dc/${datacenter}/svc/(?:${service})` } })

/** In an ID with more path segments, a substring could match at the wrong position. */
const CLOSE_MALFORMED = {
  predicate: { not_matcher: callerMatches(ID_START, ANY_NAME, ANY_NAME) },
  on_match: selectFilterChainAction(CLOSED),
}

/** Builds the filter chain matcher of a port's internal listener. */
export function callerMatcher(routes: CallerTable<string>): Message<'xds.type.matcher.v3.Matcher'> {
  const rows = [...routes].sort(([a], [b]) => Number(a === OTHERS) - Number(b === OTHERS))
  const usesSubstrings = rows.some(
    ([, row]) => row.size >= MANY.sources || [...row.keys()].filter(isNamespaceWildcard).length >= MANY.namespaces,
  )
  const matchers = rows.flatMap(([datacenter, row]) => matchersOf(datacenter, row, usesSubstrings))
  return {
    matcher_list: { matchers: usesSubstrings ? [CLOSE_MALFORMED, ...matchers] : matchers },
    on_no_match: selectFilterChainAction(CLOSED),
  }
}

const sourceRegex = (source: string) => (source === OTHERS ? ANY_NAME : (namespaceRegex(source) ?? anySpelling(source)))

/** Returns the substring that identifies a source in a well-formed ID; undefined if that needs a regex. */
function substringOf(path: string, source: string) {
  if (PLAIN_NAME.test(source)) return { suffix: path + source }
  const namespace = parseNamespaceWildcard(source)
  return namespace === undefined || namespace === DEFAULT_NAMESPACE ? undefined : { contains: `${path}${namespace}_` }
}

/** Returns the matchers for one datacenter's callers, most specific first. The last one matches all of them. */
function matchersOf(datacenter: string, row: ReadonlyMap<string, string | null>, usesSubstrings: boolean) {
  const encoded = encodeURIComponent(datacenter)
  const place = datacenter === OTHERS ? ANY_NAME : `(?i:${escapeRegex(encoded)})`
  const predicateOf = (sources: readonly string[]) => {
    const isSingle = usesSubstrings && datacenter !== OTHERS && sources.length === 1
    const substring = isSingle && substringOf(`/ns/default/dc/${encoded}/svc/`, sources[0]!)
    return substring
      ? callerIs({ ...substring, ignore_case: true })
      : callerMatches(usesSubstrings ? ANY_START : ID_START, place, sources.map(sourceRegex).join('|'))
  }
  const cells = [...new Map([[OTHERS, null], ...row])].reverse()
  const alike = Map.groupBy(
    cells,
    ([source, lane], index) => `${intentionWildcardRank(source)} ${Math.floor(index / MAX_SOURCES_PER_REGEX)} ${lane}`,
  )
  return [...alike.values()].map((group) => ({
    predicate: predicateOf(group.map(([source]) => source)),
    on_match: selectFilterChainAction(group[0]?.[1] ?? CLOSED),
  }))
}
