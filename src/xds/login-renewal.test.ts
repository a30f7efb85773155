/**
 * Tests the parsing of the login metadata of an xDS stream, which any client can send.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TOKEN_RENEWAL_META_KEY } from '#acl'
import { ManualClock, seededRandom, silentLogger } from '#base'
import type { ACLLoginRequest } from '#codec'
import type { RpcEndpoints } from '#endpoints'
import type { GrpcCall } from '#net'
import { loginGrpcMetadata } from './bootstrap/credentials.ts'
import { LOGIN_BEARER_METADATA_KEY, LOGIN_META_METADATA_KEY, TOKEN_METADATA_KEY } from './login-metadata.ts'
import { LoginTokenRenewer } from './login-renewal.ts'

test("a bootstrap's login meta arrives unchanged, and damaged meta never fails the stream or drops the renewal mark", async () => {
  const logins: ACLLoginRequest[] = []
  const endpoints = {
    permissionsOf: () => Promise.reject(new Error('ACL not found')),
    async call(_: unknown, request: ACLLoginRequest) {
      logins.push(request)
      return { SecretID: 'renewed' }
    },
  } as unknown as RpcEndpoints
  const renewal = new LoginTokenRenewer({ endpoints, clock: new ManualClock(0, 0), log: silentLogger })
  const random = seededRandom(36)
  const any = <T>(...items: readonly T[]): T => items[random.int(items.length)] as T
  const text = () => any('pod', 'uid', TOKEN_RENEWAL_META_KEY, 'constructor', '', 'a/b', '"\\\n', 'ü😀')
  const encoded = (json: string) => Buffer.from(json).toString('base64url')
  for (let round = 0; round < 1_000; round++) {
    const meta = Object.fromEntries(Array.from({ length: random.int(4) }, () => [text(), text()]))
    const metadata = new Map(
      loginGrpcMetadata({ method: 'pods', meta, bearerTokenFile: '' }).map(({ key, value }) => [key, value]),
    )
    const intact = metadata.get(LOGIN_META_METADATA_KEY) ?? ''
    const at = random.int(intact.length)
    const invalid = ['{"pod":7}', '{"pod":{}}', '["a"]', '"a"', '['.repeat(5_000)].map(encoded)
    const sent = any(
      intact,
      intact.slice(0, at),
      intact.slice(0, at) + any('A', '_', '%') + intact.slice(at + 1),
      any(...invalid),
    )
    metadata
      .set(LOGIN_META_METADATA_KEY, sent)
      .set(LOGIN_BEARER_METADATA_KEY, `a.b.${round}`)
      .set(TOKEN_METADATA_KEY, 'lost')
    const call = { metadata: (name: string) => metadata.get(name) ?? '', remote: { address: '127.0.0.1' } } as GrpcCall
    const token = (await renewal.withValidToken(call)).metadata(TOKEN_METADATA_KEY)
    const Meta = logins.pop()?.Auth?.Meta
    assert.equal(token, Meta ? 'renewed' : 'lost', sent)
    if (sent === intact) assert.deepEqual(Meta, { ...meta, [TOKEN_RENEWAL_META_KEY]: 'true' })
    if (!Meta) continue
    assert.equal(Meta[TOKEN_RENEWAL_META_KEY], 'true')
    assert.ok(
      Object.values(Meta).every((value) => typeof value === 'string'),
      sent,
    )
  }
})
