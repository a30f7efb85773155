/**
 * Converts the request match conditions of routes and intentions to Envoy matchers.
 */
import type { RequestMatch, TextMatch, ValueMatch } from '#mesh'
import type { Message } from '../../messages.ts'
import { fieldRenderer } from './field-renderer.ts'

/** Builds the matcher for a string. */
export const toStringMatcher = ({
  type,
  value,
  ignoreCase,
}: TextMatch): Message<'envoy.type.matcher.v3.StringMatcher'> =>
  type === 'regex' ? { safe_regex: { regex: value } } : { [type]: value, ...(ignoreCase && { ignore_case: true }) }

/** Builds the matcher for a header. Envoy's matcher for a query parameter has the same fields. */
export const toHeaderMatcher = fieldRenderer<ValueMatch, Message<'envoy.config.route.v3.HeaderMatcher'>>({
  name: (name) => ({ name }),
  text: (text) => ({ string_match: toStringMatcher(text) }),
  present: () => ({ present_match: true }),
  invert: () => ({ invert_match: true }),
})

const PATH_FIELDS = { exact: 'path', prefix: 'prefix', segments: 'path_separated_prefix' } as const

/** Builds the match of a route. */
export const toRouteMatch = fieldRenderer<RequestMatch, Message<'envoy.config.route.v3.RouteMatch'>>({
  path: ({ type, value }) => (type === 'regex' ? { safe_regex: { regex: value } } : { [PATH_FIELDS[type]]: value }),
  ignorePathCase: () => ({ case_sensitive: false }),
  headers: (headers) => ({ headers: headers.map(toHeaderMatcher) }),
  query: (query) => ({ query_parameters: query.map(toHeaderMatcher) }),
})
