/**
 * Compares merged local intentions with a direct statement of the rule, for many random sets of intentions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { matchingIntentionPatterns } from '#base'
import { HttpPermission, IntentionPermission, JwtRequirement, ServiceIntentions, SourceIntention } from '#codec'
import { ConfigEntrySet } from '../entries/entry-source.ts'
import { intentionPrecedence } from '../entries/intentions.ts'
import { findCallerDifferences } from './differences.ts'
import { FORFEITED_DENY_DESCRIPTION } from './forfeited.ts'
import { mergeLocalIntentions } from './local.ts'
import { checkIntention, compareIntentionPrecedence } from './view.ts'

let seed = 1
function below(limit: number): number {
  seed = (seed * 48_271) % 2_147_483_647
  return seed % limit
}

function randomEntries(PathPrefix: string, mayNeedJwt: boolean): ServiceIntentions[] {
  const rules = [IntentionPermission.of({ Action: 'allow', HTTP: HttpPermission.of({ PathPrefix }) })]
  return ['a_api', 'a_*', '*'].flatMap((destination) => {
    const Sources = ['a_web', 'b_web', 'a_*', '*'].flatMap((Name) =>
      ['', 'dc1', 'dc2'].flatMap((Datacenter) => {
        if (below(8) > 0) return []
        const Action = ['allow', 'deny', ''][below(destination === 'a_api' ? 3 : 2)] ?? ''
        const Precedence = intentionPrecedence(Name, destination)
        return SourceIntention.of({ Name, Datacenter, Action, Precedence, Permissions: Action ? null : rules })
      }),
    )
    const JWT = mayNeedJwt && below(3) === 0 ? JwtRequirement.of() : null
    return Sources.length > 0 ? [ServiceIntentions.of({ Name: destination, Sources, JWT })] : []
  })
}

/** Yields the deciding intention of the primary's entries, of the local ones and of the merge, for each caller. */
function* decisions(mayNeedJwt: boolean) {
  for (let round = 0; round < 500; round++) {
    const [shared, local] = [randomEntries('/primary', mayNeedJwt), randomEntries('/local', false)]
    const sharedFor = ({ Name }: ServiceIntentions) =>
      matchingIntentionPatterns(Name).map((name) => shared.find((each) => each.Name === name))
    const merged = [...shared, ...local.map((entry) => mergeLocalIntentions(entry, sharedFor(entry), true).entry)]
    const sets = [shared, local, merged].map((entries) => new ConfigEntrySet(entries))
    for (const source of ['a_web', 'b_web', 'a_other', 'c_other']) {
      for (const datacenter of ['dc1', 'dc2', 'dc3']) {
        const query = { source, datacenter, destination: 'a_api', defaultAllow: false }
        yield sets.map((set) => checkIntention(set, query).intention)
      }
    }
  }
}

test("local intentions follow the usual precedence, but never lift the primary's denies and L7 rules", () => {
  for (const [primary, local, merged] of decisions(false)) {
    const localWins =
      !primary ||
      (local &&
        compareIntentionPrecedence(local, primary) <= 0 &&
        (local.Action === 'deny' || primary.Action === 'allow'))
    const expected = localWins ? local : primary
    assert.deepEqual([merged?.Action, merged?.Permissions], [expected?.Action, expected?.Permissions])
  }
})

test("local intentions never lift the primary's JWT requirement", () => {
  for (const [primary, , merged] of decisions(true)) {
    if (primary?.JWT) assert.ok(merged?.Action === 'deny' || merged?.JWT)
  }
})

test('a forfeited deny yields only for the callers that local intentions allow', () => {
  const entry = (names: readonly string[], Action: string, Description = '') =>
    ServiceIntentions.of({
      Name: 'db',
      Sources: names.map((Name) => SourceIntention.of({ Name, Action, Description })),
    })
  const { Sources } = mergeLocalIntentions(
    entry(['web'], 'allow'),
    [entry(['batch', 'web'], 'deny', FORFEITED_DENY_DESCRIPTION)],
    true,
  ).entry
  assert.deepEqual(
    Sources?.map((each) => `${each?.Name} ${each?.Action}`),
    ['batch deny', 'web allow'],
  )
})

test("the federation's denies of a peer's callers hold against a local entry, and touch no other caller", () => {
  const entry = (...sources: (readonly [Peer: string, Name: string, Action: string])[]) =>
    ServiceIntentions.of({
      Name: 'api',
      Sources: sources.map(([Peer, Name, Action]) => SourceIntention.of({ Peer, Name, Action })),
    })
  const local = entry(['acme', '*', 'allow'], ['acme', 'web', 'allow'], ['beta', 'web', 'allow'], ['', 'web', 'allow'])
  const { entry: merged, problems } = mergeLocalIntentions(local, [entry(['acme', 'web', 'deny'])], false)
  assert.deepEqual(merged.Sources?.map((each) => `${each?.Peer}/${each?.Name} ${each?.Action}`).sort(), [
    '/web allow',
    'acme/* allow',
    'acme/web deny',
    'beta/web allow',
  ])
  assert.match(String(problems), /^peer "acme": "web" stays denied/)
  assert.deepEqual(findCallerDifferences([merged], [entry(['', 'web', 'allow'])], false, ['web', 'peer:beta/web']), [
    { name: 'peer:beta/web', isMoreOpen: true },
  ])
})

test("a local entry admits a peer despite the federation's deny of everyone only as far as the federation does", () => {
  const source = (Peer: string, Name: string, Action: string) => SourceIntention.of({ Peer, Name, Action })
  const entry = (Name: string, ...Sources: SourceIntention[]) => ServiceIntentions.of({ Name, Sources })
  const [web, deny] = [source('acme', 'web', 'allow'), source('', '*', 'deny')]
  const local = entry('api', web, source('acme', 'job', 'allow'), source('beta', '*', 'allow'))
  for (const isOverlay of [false, true])
    for (const federated of [
      [entry('api', web, deny), undefined, undefined],
      [entry('api', web), undefined, entry('*', deny)],
      [undefined, undefined, entry('*', web, deny)],
    ]) {
      const { entry: merged, problems } = mergeLocalIntentions(local, federated, isOverlay)
      const allowed = merged.Sources?.filter((each) => each?.Action === 'allow')
      assert.deepEqual(allowed, [web])
      assert.match(String(problems), /peer "acme": "job" stays denied/)
    }
})
