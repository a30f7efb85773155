/**
 * A kubeconfig's credential plugin, with real kubectl and helm. An HTTPS server records the credentials that arrive.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { TLSSocket } from 'node:tls'
import { systemClock } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { ClusterTools, findCredentialPlugin, runCredentialPlugin } from '#k8s-commands'
import { HANSE } from '../support/programs.ts'

const apiVersion = 'client.authentication.k8s.io/v1'
const ca = createCertificateAuthority({})
const serving = createCertificate({ ca, commonName: 'loopback', ipAddresses: ['127.0.0.1'] })

/** The plugin has a relative path in the second of two kubeconfig files. @param first - its first commands */
async function cluster(t: TestContext, first = '', exec: object | ((folder: string) => object) = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-plugin-'))
  const seen = new Set<string>()
  const tls = { cert: serving.certPem, key: serving.keyPem, requestCert: true, rejectUnauthorized: false }
  const server = createServer(tls, ({ headers, socket, url }, response) => {
    const credential = headers.authorization ?? (socket as TLSSocket).getPeerCertificate().subject?.CN
    seen.add(`${credential} as ${headers['impersonate-user']}`)
    const status = credential === 'Bearer revoked' ? 401 : url?.includes('/pods/') ? 404 : 200
    const body = url?.includes('secrets') ? { kind: 'SecretList', apiVersion: 'v1', items: [] } : {}
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const write = (name: string, value: object) =>
    writeFileSync(join(folder, name), JSON.stringify(value), { mode: 0o600 })
  mkdirSync(join(folder, 'users'))
  const script = `#!/bin/sh\necho "$KUBERNETES_EXEC_INFO" >> "$1/runs"\n${first}\ncat "$1/$FILE"`
  writeFileSync(join(folder, 'users/plugin'), script, { mode: 0o700 })
  const env = [{ name: 'FILE', value: 'credential' }]
  const plugin = {
    apiVersion,
    command: './plugin',
    args: [folder],
    env,
    interactiveMode: 'IfAvailable',
    ...(typeof exec === 'function' ? exec(folder) : exec),
  }
  write('users/config', { users: [{ name: 'ann', user: { as: 'bob', exec: plugin } }] })
  write('config', {
    clusters: [{ name: 'c', cluster: { server: address, 'certificate-authority-data': btoa(ca.certPem) } }],
    contexts: [{ name: 'dc1', context: { cluster: 'c', user: 'ann' } }],
  })
  const before = { ...process.env }
  const changed = { KUBECONFIG: `${folder}/config:${folder}/users/config`, KUBECACHEDIR: join(folder, 'cache') }
  Object.assign(process.env, changed)
  t.after(() => {
    for (const name of Object.keys(changed)) delete process.env[name]
    Object.assign(process.env, before)
    server.close()
    rmSync(folder, { recursive: true })
  })
  const tools = (namespace = 'mesh') => new ClusterTools({ context: 'dc1', namespace, signal: t.signal })
  return {
    address,
    tools,
    read: () => tools().kubectl(['get', '--raw', '/version']),
    issue: (status: object) => write('credential', { apiVersion, kind: 'ExecCredential', status }),
    /** The credentials since the last call. */
    received() {
      const credentials = [...seen]
      seen.clear()
      return credentials
    },
    /** What each run of the plugin was told. */
    runs() {
      const lines = existsSync(join(folder, 'runs'))
        ? readFileSync(join(folder, 'runs'), 'utf8').trim().split(/\n+/)
        : []
      return lines.map((line) => JSON.parse(line).spec)
    },
  }
}

const inMinutes = (minutes: number) => new Date(Date.now() + minutes * 60_000).toISOString()

test('kubectl, helm and the tunnel share one run of the plugin, until its token expires or is rejected', async (t) => {
  const { address, tools, read, issue, received, runs } = await cluster(t, '', { provideClusterInfo: true })
  issue({ token: 'first', expirationTimestamp: inMinutes(10) })
  await tools().helm(['version'])
  assert.equal(runs().length, 0)
  const tunnel = tools().openTunnel({ kind: 'exec', pod: 'server', container: 'consul' })
  await Promise.all([read(), read(), tools('other').helm(['list']), assert.rejects(tunnel, { code: 'TUNNEL_FAILED' })])
  assert.deepEqual(received(), ['Bearer first as bob'])
  assert.deepEqual(
    runs().map(({ cluster }) => cluster),
    [{ server: address, 'certificate-authority-data': btoa(ca.certPem) }],
  )

  issue({ token: 'revoked' })
  t.mock.method(systemClock, 'wallMs', () => Date.now() + 10 * 60_000)
  await assert.rejects(read(), /logged in/)
  issue({ token: 'third' })
  await read()
  await read()
  assert.deepEqual([received(), runs().length], [['Bearer revoked as bob', 'Bearer third as bob'], 3])
})

test('a client certificate is shared too', async (t) => {
  const { tools, read, issue, received, runs } = await cluster(t)
  const { certPem, keyPem } = createCertificate({ ca, commonName: 'ann' })
  issue({ clientCertificateData: certPem, clientKeyData: keyPem })
  await Promise.all([read(), tools().helm(['list'])])
  assert.deepEqual([received(), runs().length], [['ann as bob'], 1])
})

test('a process that outlives the credential runs the plugin itself', async (t) => {
  const { read, issue, received } = await cluster(t)
  t.mock.method(systemClock, 'wallMs', () => Date.now() - 10 * 60_000)
  issue({ token: 'expired', expirationTimestamp: inMinutes(-1) })
  await read()
  received()
  issue({ token: 'renewed' })
  await read()
  assert.deepEqual(received(), ['Bearer renewed as bob'])
})

test("the plugin's arguments and variables reach it unchanged, and are not copied to a file", async (t) => {
  const secret = `it's a "$secret"\nof two lines`
  const { read, issue, received, runs } = await cluster(
    t,
    '[ "$2" = "$SECRET" ] && [ -z "$3" ] && [ $# = 3 ] || exit 1',
    (folder) => ({
      args: [folder, secret, ''],
      env: Object.entries({ FILE: 'credential', SECRET: secret }).map(([name, value]) => ({ name, value })),
    }),
  )
  const temporary = mkdtempSync(join(tmpdir(), 'hanse-plugin-'))
  const { TMPDIR } = process.env
  process.env.TMPDIR = temporary
  t.after(() => {
    if (TMPDIR === undefined) delete process.env.TMPDIR
    rmSync(temporary, { recursive: true })
  })
  issue({ token: 'expired', expirationTimestamp: inMinutes(-1) })
  await read()
  assert.deepEqual(received(), ['Bearer expired as bob'])
  assert.ok(runs().length > 1, 'kubectl has run the plugin too')
  const [overlay = ''] = readdirSync(temporary)
  assert.doesNotMatch(readFileSync(join(temporary, overlay, 'config'), 'utf8'), /two lines/)
})

test('a failed login is not repeated for each call, and a missing plugin shows its hint', async (t) => {
  const { read, runs } = await cluster(t, 'exit 3')
  for (const _ of [1, 2]) await assert.rejects(read(), /credential plugin of dc1\): exited with 3/)
  assert.equal(runs().length, 1)
  await t.test('missing', async (inner) => {
    const missing = await cluster(inner, '', { command: 'hanse-no-such-plugin', installHint: 'Install it first' })
    await assert.rejects(missing.read(), /not found\nInstall it first/)
  })
})

test('a login that nobody completes times out, although a child of the plugin keeps its output open', async (t) => {
  const { tools } = await cluster(t, '(while [ -d "$1" ]; do sleep 0.2; done) 2>/dev/null & wait')
  const plugin = await findCredentialPlugin((args) => tools().kubectl(args))
  assert.ok(plugin)
  await assert.rejects(runCredentialPlugin(plugin, t.signal, 500), /timed out after 0.5 s/)
})

test('a plugin prompts on the terminal and reads from it, and fails without one', async (t) => {
  const { issue, received, runs } = await cluster(t, 'echo Password: >&2; read word; [ "$word" = sesame ] || exit 1', {
    interactiveMode: 'Always',
  })
  issue({ token: 'typed' })
  const run = async (program: string, ...args: string[]) => {
    const child = execFile(program, args, { signal: t.signal })
    let output = ''
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (text: string) => {
        output += text
        if (text.includes('Password:')) child.stdin?.write('sesame\n')
      })
    await once(child, 'close')
    return output
  }
  const command = `${HANSE} members -context dc1`
  assert.match(await run('sh', '-c', command), /the plugin needs a terminal/)
  assert.match(await run('script', '-qec', command, '/dev/null'), /Password:/)
  assert.deepEqual([received(), runs()], [['Bearer typed as bob'], [{ interactive: true }]])
})
