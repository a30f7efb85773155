/**
 * Tests which lane a SPIFFE ID selects, with few callers and with many.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { proxyRegexMatches } from '#codec'
import type { Message } from '../../messages.ts'
import { selectFilterChainAction } from '../../resources/connection-matchers.ts'
import { CLOSE_CONNECTION_CHAIN } from '../../resources/inbound/inbound-selection.ts'
import { callerMatcher } from './caller-matcher.ts'

function matcherFor(namespaces: number, services = 2) {
  const named = (length: number, name: string) => Array.from({ length }, (_, index) => `team${index}_${name}`)
  const sources = ['*', ...named(namespaces, '*'), ...named(services, 'api'), 'café']
  return callerMatcher(new Map([['dc1', new Map(sources.map((source) => [source, source]))]]))
}

function holds(predicate: Message<'xds.type.matcher.v3.Matcher.MatcherList.Predicate'>, id: string): boolean {
  if (predicate.not_matcher) return !holds(predicate.not_matcher, id)
  const { contains, suffix, ignore_case, safe_regex } = predicate.single_predicate!.value_match!
  const text = ignore_case ? id.toLowerCase() : id
  if (contains) return text.includes(contains)
  if (suffix) return text.endsWith(suffix)
  return proxyRegexMatches(safe_regex!.regex!, id)
}

test('a caller gets the same lane however many namespaces and services there are', () => {
  const closed = CLOSE_CONNECTION_CHAIN.name!
  for (const { matcher_list, on_no_match } of [matcherFor(2), matcherFor(100), matcherFor(2, 100)])
    for (const [path, lane] of [
      ['dc1/svc/team1_web', 'team1_*'],
      ['DC1/svc/Team1_web', 'team1_*'],
      ['dc1/svc/team1_api', 'team1_api'],
      ['dc1/svc/Team1_API', 'team1_api'],
      ['dc1/svc/team1_api2', 'team1_*'],
      ['dc1/svc/other_team1_api', '*'],
      ['dc1/svc/CAF%C3%89', 'café'],
      ['dc2/svc/team1_api', closed],
      ['dc2/svc/web/ns/default/dc/dc1/svc/team1_api', closed],
      ['dc1/svc/other_team1_web', '*'],
      ['dc2/svc/team1_web', closed],
      ['dc2/svc/web/ns/default/dc/dc1/svc/team1_web', closed],
    ] as const) {
      const id = `spiffe://mesh.consul/ns/default/dc/${path}`
      const first = matcher_list!.matchers!.find(({ predicate }) => holds(predicate!, id))
      assert.deepEqual(first?.on_match ?? on_no_match, selectFilterChainAction(lane), path)
    }
})

test('further namespaces and services add no regex', () => {
  const regexes = (...counts: [number, number]) => JSON.stringify(matcherFor(...counts)).split('safe_regex').length
  assert.equal(regexes(300, 2), regexes(10, 2))
  assert.equal(regexes(0, 128), regexes(0, 10))
})

test('many denied callers are closed in every datacenter, and similar names are not', () => {
  const denied = Array.from({ length: 256 }, (_, index) => [`web-${index}`, null] as const)
  const rowOf = (lane: string) => new Map<string, string | null>([['*', lane], ...denied])
  const { matcher_list } = callerMatcher(new Map(['dc1', '*'].map((name) => [name, rowOf(name)])))
  const closed = CLOSE_CONNECTION_CHAIN.name!
  for (const [path, lane] of [
    ['dc1/svc/web-0', closed],
    ['dc2/svc/WEB-255', closed],
    ['dc1/svc/web-256', 'dc1'],
    ['dc1/svc/my-web-0', 'dc1'],
    ['xdc1/svc/api', '*'],
    ['dc1/svc/web-0/dc/dc1/svc/api', closed],
  ] as const) {
    const id = `spiffe://mesh.consul/ns/default/dc/${path}`
    const first = matcher_list!.matchers!.find(({ predicate }) => holds(predicate!, id))
    assert.deepEqual(first?.on_match, selectFilterChainAction(lane), path)
  }
})
