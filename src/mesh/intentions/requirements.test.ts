/**
 * Tests the combination of L7 permissions and JWT requirements against an evaluation of both lists.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { HttpPermission, IntentionPermission, type JwtRequirement } from '#codec'
import { authorizeRequest } from '../calls/authorize.ts'
import type { IntentionRule } from '../proxy-config/types.ts'
import { bothJwtRequirements, restrictedPermissions } from './requirements.ts'

const jwt = (Name: string, ...values: string[]): JwtRequirement => ({
  Providers: [
    { Name, VerifyClaims: values.length === 0 ? null : values.map((Value) => ({ Path: [Value], Value, Match: '' })) },
  ],
})
const rule = (Action: string, PathPrefix: string, JWT: JwtRequirement | null = null, Methods: string[] | null = null) =>
  IntentionPermission.of({ Action, HTTP: HttpPermission.of({ PathPrefix, Methods }), JWT })

interface Request {
  readonly path: string
  readonly method: string
  readonly provider: string
}

/** @returns undefined if no permission matches */
function evaluate(permissions: readonly IntentionPermission[], { path, method, provider }: Request) {
  const first = permissions.find(
    ({ HTTP }) => path.startsWith(HTTP?.PathPrefix ?? '') && (HTTP?.Methods ?? [method]).includes(method),
  )
  return first && first.Action === 'allow' && (first.JWT?.Providers?.some((each) => each?.Name === provider) ?? true)
}

const PREFIXES = ['/', '/a', '/a/x', '/b']
const REQUESTS = ['/a/x/1', '/a/y', '/b', '/c'].flatMap((path) =>
  ['GET', 'PUT'].flatMap((method) => ['', 'okta', 'dex'].map((provider) => ({ path, method, provider }))),
)

test('the result admits no request that either side denies, and reports each request that it takes from the local side', () => {
  const random = seededRandom(88)
  const pick = <T>(items: readonly T[]) => items[random.int(items.length)] as T
  const list = () =>
    Array.from({ length: 1 + random.int(4) }, () =>
      random.int(3) === 0
        ? rule('deny', pick(PREFIXES), null, pick([null, ['PUT']]))
        : rule('allow', pick(PREFIXES), pick([null, null, jwt('okta'), jwt('dex')]), pick([null, null, ['GET']])),
    )
  for (let round = 0; round < 3_000; round++) {
    const [own, federation] = [list(), list()]
    const { permissions, isNarrowed } = restrictedPermissions(own, federation)
    for (const request of REQUESTS) {
      const [local, shared, merged] = [own, federation, permissions].map((each) => evaluate(each, request))
      const facts = () => JSON.stringify({ own, federation, permissions, request })
      if ((local === false || shared === false) && merged !== false) assert.fail(`not denied: ${facts()}`)
      if (merged && !local) assert.fail(`more open than the local side: ${facts()}`)
      if (local && !merged && !isNarrowed) assert.fail(`denied silently: ${facts()}`)
    }
  }
})

test("editing the allows ahead of a catch-all deny, on either side, keeps the other side's allows", () => {
  const shared = [rule('allow', '/a'), rule('deny', '/')]
  const edited = [rule('allow', '/b'), ...shared]
  const allowed = (own: IntentionPermission[], federation: IntentionPermission[]) =>
    ['/a/x', '/a/y', '/b'].filter((path) =>
      evaluate(restrictedPermissions(own, federation).permissions, { path, method: 'GET', provider: '' }),
    )
  assert.deepEqual(allowed(shared, edited), ['/a/x', '/a/y'])
  assert.deepEqual(allowed(edited, shared), ['/a/x', '/a/y'])
  assert.deepEqual(allowed([rule('allow', '/a/x')], shared), ['/a/x'])
  assert.equal(restrictedPermissions(shared, edited).isNarrowed, false)
})

test("a local allow whose dot segments leave the federation's allow stays behind its deny", () => {
  const shared = [rule('allow', '/a'), rule('deny', '/')]
  const admits = (prefix: string, target: string) => {
    const { permissions: Permissions } = restrictedPermissions([rule('allow', prefix)], shared)
    const Rules = [{ Source: 'web', SourceDatacenter: '', Action: '', Permissions } as IntentionRule]
    const config = { TrustDomain: 'x.consul', Public: { Rules, DefaultAllow: false, Protocol: 'http' } } as const
    const caller = 'spiffe://x.consul/ns/default/dc/dc1/svc/web'
    return authorizeRequest(config, caller, { method: 'GET', target, headers: new Map() })
  }
  for (const prefix of ['/a/../b', '/a/%2e%2e/b', '/a/..%2fb', '/a/..;/b'])
    for (const target of ['/b', prefix]) assert.equal(admits(prefix, target), false, `${prefix}: ${target}`)
  for (const prefix of ['/a/x', '/a/x%2Fy', '/a/.git']) assert.equal(admits(prefix, prefix), true, prefix)
})

test('two JWT requirements need a provider of both, and the claims of both', () => {
  assert.deepEqual(bothJwtRequirements(jwt('okta', 'admin'), jwt('okta', 'staff')), jwt('okta', 'admin', 'staff'))
  assert.equal(bothJwtRequirements(jwt('okta'), jwt('dex')), undefined)
})
