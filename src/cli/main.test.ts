/**
 * Tests the CLI entry point: command dispatch, help, unknown commands and exit statuses.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { COMMANDS } from './commands.ts'
import { neverClosingStdin, runCommand } from './testing/run-command.ts'

const names = Object.keys(COMMANDS)

test('hanse without arguments prints one screen with status 127, `help` and -h with 0', async () => {
  const bare = await runCommand([])
  assert.equal(bare.status, 127)
  const lines = bare.stdout.trimEnd().split('\n')
  assert.ok(lines.length < 24 && lines.every(({ length }) => length <= 80), bare.stdout)
  const listed = (bare.stdout.split('\n\n')[1] ?? '').split('\n').flatMap((line) => line.slice(24).split(/, ?/))
  const exists = (word: string) => names.some((name) => `${name} `.startsWith(`${word} `))
  assert.ok(listed.length > 20)
  assert.deepEqual(
    listed.filter((word) => word !== '' && !exists(word)),
    [],
  )
  for (const word of ['help', '-h', '--help']) {
    const { status, stdout } = await runCommand([word])
    assert.deepEqual({ status, stdout }, { status: 0, stdout: bare.stdout })
  }
})

test('help -all lists every command', async () => {
  const { status, stdout } = await runCommand(['help', '-all'])
  assert.equal(status, 0)
  for (const name of names) assert.ok(stdout.includes(`    ${name} `), name)
  assert.equal((await runCommand(['--help', '--all'])).stdout, stdout)
})

test('help diagnose prints the table of the manual, whose commands and flags exist', async () => {
  const { stdout } = await runCommand(['help', 'diagnose'])
  assert.match(
    stdout,
    /^Why can one service not call another\?\n {2}On Kubernetes: hanse k8s troubleshoot\n {2}On machines: {3}hanse troubleshoot call$/m,
  )
  for (const [, name = '', flag] of stdout.matchAll(/^ {2}On \w+: +hanse ([a-z8 ]+?)(?: -(\w+).*)?$/gm)) {
    const { command } = (await COMMANDS[name]?.load()) ?? {}
    assert.ok(command && (flag === undefined || flag in command.flags), `${name} -${flag}`)
  }
})

test('help prints a cited page or section of the manual, and no other file', async () => {
  const help = (citation: string) => runCommand(['help', citation])
  const page = (await help('docs/guides/adopt.md')).stdout
  const section = (await help('docs/guides/adopt.md#preview-the-change.')).stdout
  assert.match(section, /^#+ Preview the change\n/)
  assert.ok(page.includes(section) && !page.endsWith(section))
  assert.match((await help('docs')).stdout, /guides\/adopt\.md[\s\S]*These pages are in \/.*docs\n$/)
  for (const [citation, error] of [
    ['docs/../package.json', /has no page/],
    ['docs/guides/adpot', /did you mean "docs.guides.adopt.md"/],
    ['docs/guides/adopt#gone', /has no section "gone"/],
  ] as const) {
    const { status, stdout, stderr } = await help(citation)
    assert.deepEqual([status, stdout], [1, ''])
    assert.match(stderr, error)
  }
})

test('every command shows its help for -h, -help and `help <command>`, with each of its flags', async () => {
  for (const name of names) {
    const entry = COMMANDS[name]
    assert.ok(entry)
    const { command } = await entry.load()
    assert.equal(command.name, name)
    const { status, stdout, stderr } = await runCommand([...name.split(' '), '-h'])
    assert.equal(status, 0)
    assert.equal(stderr, '')
    assert.ok(stdout.startsWith(`Usage: hanse ${name}`), stdout)
    for (const flag of Object.keys(command.flags)) assert.ok(stdout.includes(`  -${flag}`), `${name} -${flag}`)
    assert.equal((await runCommand([...name.split(' '), 'x', '--help'])).stdout, stdout)
    assert.equal((await runCommand(['help', ...name.split(' ')])).stdout, stdout)
  }
})

test('control characters are escaped in a listing, and in an error on a terminal', async () => {
  const name = 'web\u001b]0;owned\u0007\u009b2J'
  const answers = { 'GET /v1/catalog/services': { body: { [name]: [] } } }
  const shown = await runCommand(['catalog', 'services'], { answers, isTerminal: true })
  assert.equal(shown.stdout, 'web\\u001b]0;owned\\u0007\\u009b2J\n')
  assert.equal((await runCommand(['catalog', 'services'], { answers })).stdout, shown.stdout)
  const failing = { 'GET /v1/catalog/services': { status: 500, body: name } }
  const failed = await runCommand(['catalog', 'services'], { answers: failing, isTerminal: true })
  assert.match(failed.stderr, /web\\u001b/)
})

test('a long-running command that fails during shutdown exits with status 1; an interrupted command silently with 130', async () => {
  const signal = AbortSignal.abort(new Error('stopped by SIGTERM'))
  const failed = await runCommand(['agent', '-config-file=/nowhere.hcl'], { signal })
  assert.equal(failed.status, 1)
  assert.match(failed.stderr, /nowhere\.hcl/)
  const stopped = await runCommand(['members'], { signal })
  assert.deepEqual([stopped.status, stopped.both], [130, ''])
})

test('after --, -h is an ordinary argument', async () => {
  const { stdout, asked } = await runCommand(['kv', 'put', '--', 'a', '-h'], {
    answers: { 'PUT /v1/kv/a': { body: 'true' } },
  })
  assert.equal(stdout, 'Success! Data written to: a\n')
  assert.equal(asked[0]?.body, '-h')
})

test('the name of a command group lists its subcommands', async () => {
  const { status, stdout } = await runCommand(['catalog'])
  assert.equal(status, 1)
  assert.match(stdout, /^Usage: hanse catalog <subcommand> \[args\]\n\nCommands:\n {4}catalog datacenters/)
  assert.ok(!stdout.includes('members'))
  for (const words of [
    ['catalog', '-h'],
    ['help', 'catalog'],
  ]) {
    const asked = await runCommand(words)
    assert.deepEqual([asked.status, asked.stdout], [0, stdout])
  }
})

test('a nested group lists its commands with status 1, like every group', async () => {
  const groups = names.flatMap((name) => {
    const words = name.split(' ')
    return words.slice(1).map((_, index) => words.slice(0, index + 1).join(' '))
  })
  for (const group of new Set(groups)) {
    const { status, stdout, stderr } = await runCommand(group.split(' '))
    assert.deepEqual([status, stderr], [1, ''], group)
    assert.ok(stdout.startsWith(`Usage: hanse ${group} <subcommand> [args]\n`), stdout)
    for (const name of names) assert.equal(stdout.includes(`    ${name} `), name.startsWith(`${group} `), name)
    assert.equal((await runCommand(['help', ...group.split(' ')])).status, 0)
  }
})

test('an unknown command suggests the closest match and exits with status 127', async () => {
  for (const [words, hint] of [
    [['membrs'], 'did you mean "members"?'],
    [['catalog', 'servces'], 'did you mean "catalog services"?'],
    [['acl', 'tokn'], 'did you mean "acl token"?'],
    [['acl', 'token', 'lst'], 'did you mean "acl token list"?'],
    [['catlog'], 'did you mean "catalog"?'],
    [['kubernetes'], '`hanse help -all` lists the commands'],
    [['help', 'membrs'], 'did you mean "members"?'],
  ] as const) {
    const { status, stdout, stderr } = await runCommand(words)
    assert.equal(status, 127)
    assert.equal(stdout, '')
    assert.ok(
      stderr.startsWith(`Unknown command "${words.filter((word) => word !== 'help').join(' ')}"\nhint: ${hint}`),
      stderr,
    )
  }
})

test('an unknown flag suggests the closest match, and a wrong argument count shows the usage', async () => {
  const flag = await runCommand(['members', '-detaild'])
  assert.equal(flag.status, 1)
  assert.equal(flag.stderr, 'Unknown flag "-detaild"\nhint: did you mean "-detailed"?\n')
  const word = await runCommand(['kv', 'put'])
  assert.equal(word.status, 1)
  assert.equal(
    word.stderr,
    'Command "kv put" takes 1 to 2 arguments, but got 0\nhint: hanse kv put [options] KEY [DATA]\n',
  )
})

test('-version is `version`, which Consul’s tools parse', async () => {
  const { status, stdout } = await runCommand(['-version'])
  assert.equal(status, 0)
  assert.match(stdout, /^Consul v1\.21\.0\nHanse v\d+\.\d+\.\d+\n/)
  assert.match(stdout, /\nProtocol 2 spoken by default, understands 2 to 3 \(agent will automatically use protocol >2 /)
  const json = await runCommand(['version', '-format=json'])
  assert.match(json.stdout, /^\{\n {3}"Version": "1\.21\.0",\n {3}"Revision": "",\n {3}"Prerelease": "",\n/)
  assert.deepEqual(JSON.parse(json.stdout).RPC, { Default: 2, Min: 2, Max: 3 })
  assert.equal((await runCommand(['version', '-format=xml'])).status, 1)
})

test('keygen prints 32 random bytes in base64', async () => {
  const [one, other] = [await runCommand(['keygen']), await runCommand(['keygen'])]
  assert.equal(Buffer.from(one.stdout, 'base64').length, 32)
  assert.match(one.stdout, /^[A-Za-z0-9+/]{43}=\n$/)
  assert.notEqual(one.stdout, other.stdout)
})

test('an unreachable agent is reported with its address and a hint', async () => {
  const { status, stderr } = await runCommand(['members', '-http-addr=127.0.0.1:1'])
  assert.equal(status, 1)
  assert.match(
    stderr,
    /^Error retrieving members: GET "http:\/\/127\.0\.0\.1:1\/v1\/agent\/members": connection refused\n/,
  )
  assert.match(stderr, /hint: is the agent running there\? Set its address with -http-addr or CONSUL_HTTP_ADDR\n$/)
})

test("Consul's environment variables work the same: CA without TLS, basic auth, namespace", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-env-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const ca = join(folder, 'ca.pem')
  writeFileSync(ca, '-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n')
  const refusal = 'Invalid query parameter: "ns" - Namespaces are a Consul Enterprise feature'
  const answers = {
    'GET /v1/catalog/datacenters': { body: ['dc1'] },
    'GET /v1/kv/a?ns=team&partition=p': { status: 400, body: refusal },
  }
  const env = { CONSUL_CACERT: ca, CONSUL_HTTP_AUTH: 'me:secret' }
  const { both, asked } = await runCommand(['catalog', 'datacenters'], { answers, env })
  assert.equal(both, 'dc1\n')
  assert.equal(asked[0]?.headers.authorization, `Basic ${Buffer.from('me:secret').toString('base64')}`)
  const usual = { CONSUL_NAMESPACE: 'default', CONSUL_PARTITION: 'default' }
  assert.equal((await runCommand(['catalog', 'datacenters'], { answers, env: usual })).status, 0)
  const named = { CONSUL_NAMESPACE: 'team', CONSUL_PARTITION: 'p' }
  const { status, stderr } = await runCommand(['kv', 'get', 'a'], { answers, env: named })
  assert.equal(status, 1)
  assert.match(stderr, /400 \(Invalid query parameter: "ns"/)
})

test('an address without a scheme uses HTTPS if a CA is set and the port is the default HTTPS port', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-env-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const ca = join(folder, 'ca.pem')
  writeFileSync(ca, '-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n')
  // Nothing listens on this loopback address, and the error contains the requested URL.
  const addressed = (more: Record<string, string>) =>
    runCommand(['catalog', 'datacenters'], { env: { CONSUL_HTTP_ADDR: '127.8.5.1:8501', CONSUL_CACERT: ca, ...more } })
  assert.match((await addressed({})).stderr, /https:\/\/127\.8\.5\.1:8501/)
  assert.match((await addressed({ CONSUL_HTTP_SSL: 'false' })).stderr, /http:\/\/127\.8\.5\.1:8501/)
  // With an empty CA file, the public CAs would be trusted instead.
  writeFileSync(ca, '')
  assert.match((await addressed({})).stderr, /the file is empty, but must contain a CA certificate/)
})

test('a response that is not JSON, or does not match the schema, is rejected', async () => {
  const line = 'GET /v1/agent/members?segment=_all'
  const html = await runCommand(['members'], { answers: { [line]: { body: '<html>' } } })
  assert.equal(html.status, 1)
  assert.match(html.stderr, /^Error retrieving members: .*the response is not JSON\n/)
  const other = await runCommand(['members'], { answers: { [line]: { body: { a: 1 } } } })
  assert.equal(other.status, 1)
  assert.match(other.stderr, /^Error retrieving members: /)
})

test('Ctrl-C while waiting for standard input exits silently with status 130', async () => {
  const abort = new AbortController()
  const running = runCommand(['kv', 'put', 'a', '-'], { answers: {}, stdin: neverClosingStdin(), signal: abort.signal })
  setImmediate(() => abort.abort(new Error('stopped by SIGINT')))
  const { status, both, asked } = await running
  assert.deepEqual({ status, both, asked }, { status: 130, both: '', asked: [] })
})

test('flags set the token, datacenter and consistency mode, and override the environment', async () => {
  const answers = { 'GET /v1/catalog/datacenters?dc=dc2&stale': { body: ['dc1'] } }
  const words = ['catalog', 'datacenters', '-token=flag', '-datacenter=dc2', '-stale']
  const { status, asked } = await runCommand(words, { answers, env: { CONSUL_HTTP_TOKEN: 'environment' } })
  assert.equal(status, 0)
  assert.equal(asked[0]?.headers['x-consul-token'], 'flag')
})

test('-token overrides CONSUL_HTTP_TOKEN_FILE, unless it is empty', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-token-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const env = { CONSUL_HTTP_TOKEN_FILE: join(directory, 'token'), CONSUL_HTTP_TOKEN: 'variable' }
  writeFileSync(env.CONSUL_HTTP_TOKEN_FILE, 'file')
  for (const [flag, sent] of [
    ['-token=flag', 'flag'],
    ['-token=', 'file'],
  ] as const) {
    const { asked } = await runCommand(['catalog', 'services', flag], { env, answers: {} })
    assert.equal(asked[0]?.headers['x-consul-token'], sent)
  }
})
