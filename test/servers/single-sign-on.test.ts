/**
 * The `oidc` auth method against a real provider: the HTTP routes on two servers, `hanse login`, and the logs.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { createAuthMethod, httpsTransport } from '#acl'
import { LogSink, MINUTE_MS, systemClock, systemRandom } from '#base'
import { authMethodResource, HttpClient } from '#client'
import { ACLOIDCAuthURLParams, ACLOIDCCallbackParams } from '#codec'
import { findFreePorts } from '#local'
import { runCommandLine } from '../../src/cli/testing/program-fixture.ts'
import { eventually } from '../support/eventually.ts'
import { CLIENT_SECRET, configureSingleSignOn, startIdentityProvider } from '../support/identity-provider.ts'
import { Page, type Shell } from '../support/pages.ts'
import { HANSE } from '../support/programs.ts'
import { testServers } from '../support/servers.ts'

const MANAGEMENT = 'aaaaaaaa-0000-4000-8000-00000000000a'
const REDIRECT = 'https://hanse.example.com/ui/oidc/callback?from=test'
const AuthMethod = 'company'
const ClientNonce = 'the nonce of the client'

test("the manual's steps let a member of a group log in", async (t) => {
  const [port] = await findFreePorts(1)
  const AllowedRedirectURIs = [`http://localhost:${port}/oidc/callback`]
  const provider = await startIdentityProvider(AllowedRedirectURIs)
  t.after(() => provider.close())
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
  const { agent } = await (await testServers(t, { acl })).start('s1')
  const HOME = mkdtempSync(join(tmpdir(), 'hanse-login-'))
  t.after(() => rmSync(HOME, { recursive: true }))
  const BROWSER = join(HOME, 'browser')
  writeFileSync(BROWSER, '#!/bin/sh\nprintf %s "$1" > ~/url', { mode: 0o700 })
  const env = { PATH: process.env['PATH'], HOME, BROWSER, HANSE, CONSUL_HTTP_ADDR: agent.ports.http[0] }
  /** A terminal that remembers exported variables. */
  const terminal = (...exports: string[]): Shell => ({
    try: (command) =>
      new Promise((resolve) => {
        const script = ['exec 2>&1; hanse() { "$HANSE" "$@"; }', ...exports, command].join('\n')
        if (command.startsWith('export ')) exports.push(command)
        const child = execFile('bash', ['-c', script], { cwd: HOME, env, timeout: MINUTE_MS }, (_, output) =>
          resolve({ status: child.exitCode, output }),
        )
      }),
  })
  const [administrator, ada] = [terminal(`export CONSUL_HTTP_TOKEN=${MANAGEMENT}`), terminal()]
  const assertStatus = async (shell: Shell, status: number) =>
    assert.equal((await shell.try('hanse acl role list')).status, status)
  await eventually('the management token works', () => assertStatus(administrator, 0))

  const page = new Page('docs/guides/single-sign-on.md')
  const { OIDCDiscoveryURL, OIDCDiscoveryCACert, OIDCClientSecret } = provider.config
  const ofProvider = { OIDCDiscoveryURL, OIDCDiscoveryCACert, OIDCClientSecret, AllowedRedirectURIs }
  writeFileSync(join(HOME, 'oidc.json'), JSON.stringify({ ...JSON.parse(page.text('oidc.json')), ...ofProvider }))
  await page.run('method', administrator)
  await page.run('bind', administrator)
  const browse = async () => {
    const url = () => readFileSync(join(HOME, 'url'), 'utf8')
    await eventually('the browser opens', () => assert.match(url(), /^https:/))
    await fetch(await provider.signIn(url(), 'ada'))
  }
  const change = (command: string) => `${command} -oidc-callback-listen-addr localhost:${port}`
  await Promise.all([page.run('login', ada, { change }), browse()])
  await page.run('check', ada)
  await assertStatus(ada, 0)
  await page.run('logout', ada)
  await assertStatus(ada, 1)
  await page.run('undo', administrator)
})

test('single sign-on', async (t) => {
  const [port] = await findFreePorts(1)
  const provider = await startIdentityProvider([REDIRECT, `http://localhost:${port}/oidc/callback`])
  t.after(() => provider.close())
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
  const servers = await testServers(t, { acl, audit_log: { enabled: true } })
  const [s1, s2] = [await servers.start('s1'), await servers.start('s2')]
  const manager = new HttpClient({ address: s1.agent.ports.http[0] ?? '', token: MANAGEMENT })
  t.after(() => manager.close())
  await eventually('the management token works', () => manager.json('GET', '/v1/acl/token/self'))
  await configureSingleSignOn(manager, provider.config)

  const send = async (client: HttpClient, method: string, path: string, body?: object, token?: string) =>
    JSON.parse((await client.expect(method, path, { body, ...(token && { token }) })).body.toString())
  const authUrl = async (body: object = {}): Promise<string> =>
    (
      await send(s1.client, 'POST', '/v1/acl/oidc/auth-url', {
        AuthMethod,
        RedirectURI: REDIRECT,
        ClientNonce,
        ...body,
      })
    ).AuthURL
  const signIn = async (user: string, body?: object) => {
    const { searchParams } = await provider.signIn(await authUrl(body), user)
    return { AuthMethod, ClientNonce, State: searchParams.get('state'), Code: searchParams.get('code') }
  }
  const callback = (body: object) => send(s2.client, 'POST', '/v1/acl/oidc/callback', body)
  const configure = (changes: object) =>
    send(manager, 'PUT', '/v1/acl/auth-method/company', {
      MaxTokenTTL: '8h',
      Config: { ...provider.config, ...changes },
    })
  const logged = (text: string) => s2.log.findLast((line) => line.includes(text)) ?? assert.fail(`not logged: ${text}`)

  await t.test('a client without a token lists only the names of the oidc auth methods', async () => {
    const Config = { JWKSURL: 'https://127.0.0.1/keys' }
    await send(manager, 'PUT', '/v1/acl/auth-method', { Name: 'ci', Type: 'jwt', Config })
    const listed = await s1.client.json('GET', '/v1/internal/ui/oidc-auth-methods')
    assert.deepEqual(listed, [{ Name: 'company', DisplayName: 'Example Corp' }])
    await assert.rejects(authUrl({ AuthMethod: 'ci' }), /400.*does not have the type oidc/)
    await assert.rejects(send(s1.client, 'POST', '/v1/acl/login', { AuthMethod, BearerToken: 'x' }), /needs a browser/)
  })

  await t.test(
    'another server completes the login, groups select the role, and the audit log names the user',
    async () => {
      const body = await signIn('ada', { Meta: { user: 'mallory' } })
      const { SecretID, ...token } = await callback({ ...body, Meta: { host: 'a' } })
      assert.partialDeepStrictEqual(token, {
        Roles: [{ Name: 'readers' }],
        Description: 'token created via OIDC login: {"host":"a","user":"mallory"}',
        LoginUser: { Subject: 'ada', Name: 'ada@example.com' },
        Local: true,
      })
      assert.equal(Date.parse(token.ExpirationTime) - Date.parse(token.CreateTime), 480 * MINUTE_MS)
      const user = { subject: 'ada', user: 'ada@example.com' }
      const target = { authMethod: AuthMethod, token: token.AccessorID, ...user }
      assert.partialDeepStrictEqual(JSON.parse(logged('"operation":"ACL.OIDCCallback"')), { outcome: 'ok', target })

      // Only a login sets the user.
      const LoginUser = { Subject: 'mallory' }
      await send(manager, 'PUT', `/v1/acl/token/${token.AccessorID}`, { ...token, LoginUser })
      assert.equal((await send(manager, 'PUT', '/v1/acl/token', { LoginUser })).LoginUser, undefined)
      const method = await send(s2.client, 'GET', '/v1/acl/auth-method/company', undefined, SecretID)
      assert.equal(method.Config.OIDCClientSecret, '<hidden>')
      const read = JSON.parse(logged('"operation":"ACL.AuthMethodRead"'))
      assert.partialDeepStrictEqual(read, { accessor: token.AccessorID, ...user })
      await assert.rejects(callback(body), /403.*invalid_grant/)
    },
  )

  await t.test('a login needs its own state, nonce, code and issuer', async () => {
    const [body, other] = [await signIn('ada'), await signIn('ada')]
    const requests = provider.paths.length
    for (const wrong of [{ ClientNonce: '' }, { State: '' }, { State: `AAAA${body.State?.slice(4)}` }]) {
      await assert.rejects(callback({ ...body, ...wrong }), /403.*belong to no login/)
    }
    await assert.rejects(callback({ ...body, Issuer: 'https://other.example.com' }), /403.*unexpected "iss"/)
    await assert.rejects(callback({ ...body, Code: 'x'.repeat(9000) }), /400.*Code is longer/)
    await assert.rejects(authUrl({ RedirectURI: `${REDIRECT}2` }), /400.*not in the AllowedRedirectURIs/)
    await assert.rejects(authUrl({ Meta: { a: 'x'.repeat(512), b: 'x'.repeat(512) } }), /400.*Meta is larger/)
    const index = s1.agent.core.state.index
    await authUrl()
    assert.equal(s1.agent.core.state.index, index, 'a pending login is not stored')
    assert.equal(provider.paths.length, requests)
    await assert.rejects(callback({ ...body, Code: other.Code }), /403.*invalid_grant/)
    assert.ok((await callback(body)).SecretID)
  })

  await t.test('a pending login expires', async () => {
    let aheadMs = 0
    const clock = Object.assign(Object.create(systemClock), { wallMs: () => systemClock.wallMs() + aheadMs })
    const stored = await manager.get(authMethodResource(AuthMethod))
    const login = (await createAuthMethod(stored, { transport: httpsTransport, clock }).oidc?.()) ?? assert.fail()
    const url = await login.begin(ACLOIDCAuthURLParams.of({ RedirectURI: REDIRECT }), 'key', systemRandom)
    const redirect = ACLOIDCCallbackParams.of({ State: new URL(url).searchParams.get('state') ?? '', Code: 'x' })
    aheadMs = 10 * MINUTE_MS
    const log = new LogSink({ level: 'error', json: false, write: () => {} }).logger('test')
    await assert.rejects(login.complete(redirect, 'key', log), /more than 10 minutes/)
  })

  await t.test("the server's log explains a login that binds nothing", async () => {
    for (const user of ['bob', 'eve', 'zed'])
      await assert.rejects(callback(await signIn(user)), /403 \(Permission denied\)/)
    assert.match(
      logged('subject=bob'),
      /no binding rule grants.*user=bob@example.com.*sales.*does not match: \S+platform/,
    )
    assert.match(logged('subject=eve'), /role \S+auditors\S+ does not exist/)
    assert.doesNotMatch(logged('subject=zed'), /zed@example.com/, 'the provider has not verified the address')
  })

  await t.test('a provider that fails denies the login', async () => {
    for (const path of ['/token', '/me']) {
      provider.failing.add(path)
      await assert.rejects(callback(await signIn('ada')), /500.*Cannot use the identity provider.*status 503/)
      provider.failing.clear()
    }
  })

  await t.test(
    'hanse login works through a client agent, ignores foreign requests, and reports a refusal',
    async () => {
      const agent = await servers.startClientAgent('a1', { acl: { enabled: true } })
      const address = agent.ports.http[0] ?? ''
      await eventually('the agent has joined', async () => {
        assert.equal((await fetch(`http://${address}/v1/internal/ui/oidc-auth-methods`)).status, 200)
      })
      const folder = mkdtempSync(join(tmpdir(), 'hanse-login-'))
      t.after(() => rmSync(folder, { recursive: true }))
      const sink = join(folder, 'token')
      const run = async (user: string) => {
        let output = ''
        const stream = new PassThrough().on('data', (chunk) => {
          output += chunk
        })
        const env = { CONSUL_HTTP_ADDR: address, BROWSER: 'true' }
        const flags = ['-type=oidc', '-method=company', `-token-sink-file=${sink}`]
        const io = { env, stdin: new PassThrough(), stdout: stream, stderr: stream, signal: t.signal }
        const status = runCommandLine(['login', ...flags, `-oidc-callback-listen-addr=localhost:${port}`], io)
        await eventually('the URL is printed', () => assert.match(output, /https:/))
        const url = /https:\S+/.exec(output)?.[0] ?? ''
        assert.equal((await fetch(`http://localhost:${port}/oidc/callback?state=x&code=y`)).status, 404)
        const page = await (await fetch(await provider.signIn(url, user))).text()
        return { status: await status, page, output }
      }
      const cancelled = await run('')
      assert.equal(cancelled.status, 1)
      assert.match(cancelled.output, /the identity provider returned access_denied/)
      const unbound = await run('bob')
      assert.equal(unbound.status, 1)
      assert.match(unbound.page, /Permission denied/)
      assert.equal((await run('ada')).status, 0)
      const token = await send(s1.client, 'GET', '/v1/acl/token/self', undefined, readFileSync(sink, 'utf8'))
      assert.equal(token.LoginUser.Subject, 'ada')
    },
  )

  await t.test('the settings take effect, and a change voids pending logins', async () => {
    const pending = await signIn('ada')
    await configure({ OIDCACRValues: ['gold', 'silver'], VerboseOIDCLogging: true, OIDCClientUsePKCE: true })
    await assert.rejects(callback(pending), /the auth method has changed/)
    assert.equal(new URL(await authUrl()).searchParams.get('acr_values'), 'gold silver')
    await callback(await signIn('ada'))
    assert.match(logged('verified the claims'), /staff/)
    const refusals = [
      [{ BoundAudiences: ['other'] }, /403.*audience/],
      [{ JWTSupportedAlgs: ['ES256'] }, /403.*signature algorithm/],
      [{ OIDCClientSecret: `${CLIENT_SECRET}2` }, /403.*invalid_client/],
    ] as const
    for (const [changes, refusal] of refusals) {
      await configure(changes)
      await assert.rejects(callback(await signIn('ada')), refusal)
    }
    assert.match(logged('client authentication failed'), /provider rejected a request.*\/token.*status 401/)
    await configure({ OIDCDiscoveryCACert: '' })
    await assert.rejects(authUrl(), /500.*certificate is not signed/)
    assert.ok(![...s1.log, ...s2.log].some((line) => line.includes(CLIENT_SECRET) || /eyJ[\w-]+\.eyJ/.test(line)))
  })

  await t.test('groups that the provider withholds do not count as none, and profile alone names a user', async () => {
    const rule = { AuthMethod, Selector: '"sales" not in list.groups', BindType: 'role', BindName: 'readers' }
    const { ID } = await send(manager, 'PUT', '/v1/acl/binding-rule', rule)
    await configure({})
    await assert.rejects(callback(await signIn('max')), /403.*a reference instead of the claim "groups"/)
    await configure({ OIDCScopes: ['profile'], ListClaimMappings: {} })
    assert.deepEqual((await callback(await signIn('max'))).LoginUser, { Subject: 'max', Name: 'max-name' })
    await send(manager, 'DELETE', `/v1/acl/binding-rule/${ID}`)
  })

  await t.test('a client can authenticate with a signed assertion, whose key readers do not see', async () => {
    const PrivateKey = { PemKey: provider.signerKeyPem }
    const signer = { OIDCClientID: 'signer', OIDCClientSecret: '', OIDCClientAssertion: { PrivateKey } }
    await configure(signer)
    const { SecretID } = await callback(await signIn('ada'))
    const { Config } = await send(s2.client, 'GET', '/v1/acl/auth-method/company', undefined, SecretID)
    assert.equal(Config.OIDCClientAssertion, '<hidden>')
    await configure({ ...signer, OIDCClientAssertion: { PrivateKey, Audience: ['other'] } })
    await assert.rejects(callback(await signIn('ada')), /403.*invalid_client/)
    const withKey = (more: object) =>
      configure({ ...signer, OIDCClientAssertion: { PrivateKey: { ...PrivateKey, ...more } } })
    await withKey({ KeyID: 'other-key' })
    await assert.rejects(callback(await signIn('ada')), /403.*invalid_client/)
    await withKey({ KeyID: 'signer-key' })
    await callback(await signIn('ada'))
    await assert.rejects(withKey({ PemCert: provider.config['OIDCDiscoveryCACert'] }), /the certificate of PemKey/)
    await assert.rejects(configure({ ...signer, OIDCClientSecret: 'x' }), /exactly one of/)
  })

  await t.test('the servers call the provider through HTTPS_PROXY', async (t) => {
    t.after(() => delete process.env['HTTPS_PROXY'])
    process.env['HTTPS_PROXY'] = `http://127.0.0.1:${port}`
    await configure({ OIDCDiscoveryURL: 'https://login.test' })
    await assert.rejects(authUrl(), /through the proxy.*connection refused/)
  })

  await t.test('a setting that is missing or unsupported is rejected by name', async () => {
    const invalid = {
      OIDCDiscoveryURL: 'http://login.example.com',
      OIDCClientID: '',
      OIDCClientSecret: '',
      AllowedRedirectURIs: [],
      OIDCClientUsePKCE: false,
      OIDCClientAssertion: { Audience: ['x'] },
      VerboseOIDCLogging: 'yes',
      JWKSURL: 'https://login.example.com/keys',
    }
    for (const [key, value] of Object.entries(invalid)) await assert.rejects(configure({ [key]: value }), RegExp(key))
    const withoutTtl = send(manager, 'PUT', '/v1/acl/auth-method/company', { Config: provider.config })
    await assert.rejects(withoutTtl, /MaxTokenTTL is required/)
  })
})
