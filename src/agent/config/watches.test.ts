/**
 * Tests the parsing and validation of the `watches` setting.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { HanseError } from '#base'
import { HttpClient } from '#client'
import { createCertificateAuthority } from '#codec'
import { planReload } from '../reload.ts'
import { buildLocalApiConnection } from '../watches.ts'
import { loadConfig } from './load.ts'
import { MAX_WATCHES } from './watches.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-config-watches-'))
after(() => rmSync(folder, { recursive: true }))
const machine = { hostname: () => 'host-1', addresses: () => [] }
let files = 0

function load(text: string) {
  const file = join(folder, `${++files}.hcl`)
  writeFileSync(file, `server = true\nbootstrap = true\ndata_dir = "/d"\nbind_addr = "127.0.0.1"\n${text}`)
  return loadConfig({ args: ['-config-file', file], machine })
}

function faultOf(text: string): HanseError {
  try {
    load(text)
  } catch (error) {
    assert.ok(error instanceof HanseError, String(error))
    return error
  }
  return assert.fail('no error')
}

const watch = (...lines: string[]) => `watches = [{\n${lines.join('\n')}\n}]`
const SECRET = 'T0P-S3CRET'

test('watches accept their parameters and each handler type', () => {
  const { config, warnings } = load(`watches = [
    { type = "key" key = "foo/bar" args = ["/usr/bin/handler", "-redis"] },
    { type = "service" service = "web" tag = ["a", "b"] passingonly = true handler = "cat > /dev/null" token = "t" datacenter = "dc2" },
    { type = "agent_service" service_id = "web-1" handler_type = "http" http_handler_config {
      path = "https://localhost:8000/watch" method = "PUT" header { "x-foo" = ["bar", "baz"] } timeout = "3s" tls_skip_verify = true
    } },
    { type = "checks" handler_type = "http" http_handler_config { path = "http://localhost/" } },
  ]`)
  assert.deepEqual(
    warnings.filter((line) => line.includes('watches')),
    [],
  )
  const [key, service, agentService, checks] = config.watches
  assert.deepEqual(key?.script, { words: ['/usr/bin/handler', '-redis'], shell: false })
  assert.deepEqual([key?.parameters.key, key?.datacenter, key?.token], ['foo/bar', '', ''])
  assert.deepEqual(service?.script, { words: ['cat > /dev/null'], shell: true })
  assert.deepEqual([service?.parameters.tag, service?.datacenter, service?.token], [['a', 'b'], 'dc2', 't'])
  const url = 'https://localhost:8000/watch'
  const headers = { 'x-foo': ['bar', 'baz'] }
  assert.deepEqual(agentService?.http, { url, method: 'PUT', headers, timeoutMs: 3_000, skipVerify: true })
  const plain = { url: 'http://localhost/', method: 'POST', headers: {}, timeoutMs: 10_000, skipVerify: false }
  assert.deepEqual(checks?.http, plain)
  assert.deepEqual(planReload(load('').config, load(watch('type = "nodes"', 'args = ["x"]')).config), {
    apply: ['watches'],
    restart: [],
  })
})

test('an invalid watch is rejected with its key and line, without revealing secrets', () => {
  const script = 'args = ["x"]'
  const http = (...lines: string[]) =>
    watch('type = "nodes"', 'handler_type = "http"', `http_handler_config {\n${lines.join('\n')}\n}`)
  const cases: [text: string, message: RegExp][] = [
    [watch(script), /"watches\.type" at .*:6: Watch type must be specified/],
    [watch(script, 'type = "color"'), /"watches\.type" at .*:7: Unknown watch type "color"; supported types: key, /],
    [watch('type = "key"', script), /A watch of type "key" requires "key"/],
    [watch('type = "service"', script), /requires "service"/],
    [watch('type = "nodes"'), /"watches\.args" at .*: the watch has no handler: specify a command in "args"/],
    [watch('type = "nodes"', 'args = []'), /the watch has no handler/],
    [watch('type = "nodes"', script, 'handler = "y"'), /"args" and "handler" are mutually exclusive/],
    [watch('type = "nodes"', script, 'handler_type = "mail"'), /"mail" is not one of script, http/],
    [watch('type = "nodes"', 'handlr = "x"'), /Unknown key .*: did you mean "handler"/],
    [
      watch('type = "nodes"', script, 'http_handler_config { path = "http://x" }'),
      /requires "handler_type" to be "http"/,
    ],
    [http(), /"path" must be an http:\/\/ or https:\/\/ URL/],
    [http(`path = "ftp://x/${SECRET}"`), /"path" must be an http.* URL/],
    [http(`path = "http://me:${SECRET}@x/"`), /"path" must not contain a user name or password/],
    [http('path = "http://x"', 'method = "A B"'), /"A B" is not a valid HTTP method/],
    [http('path = "http://x"', 'timeout = "0s"'), /"timeout" must be greater than 0/],
    [http('path = "http://x"', `header { "a b" = ["${SECRET}"] }`), /"header" contains an invalid HTTP header: "a b"/],
    [http('path = "http://x"', `header { a = ["${SECRET}\\n"] }`), /invalid HTTP header: "a"/],
    [`${http('path = "http://x"').replace('}]', '\nargs = ["x"] }]')}`, /requires "handler_type" to be "script"/],
    [
      `${watch('type = "nodes"', script)}\nports { http = -1 }`,
      /"watches": watches query this agent over HTTP, but both "ports.http" and "ports.https" are disabled/,
    ],
    [
      `watches = [${Array.from({ length: MAX_WATCHES + 1 }, () => `{ type = "nodes" ${script} }`).join(',')}]`,
      /"watches" at .*: there are 65 watches, but the limit is 64/,
    ],
  ]
  for (const [text, message] of cases) {
    const fault = faultOf(text)
    assert.match(fault.message, message)
    assert.ok(!JSON.stringify([fault.message, fault.facts]).includes(SECRET), text)
  }
})

test('buildLocalApiConnection() uses an address that is reachable on this host', () => {
  const identity = { caPem: '', certPem: 'cert', keyPem: 'key' }
  const cases = [
    ['127.0.0.1:8500', 'http://127.0.0.1:8500'],
    ['0.0.0.0:8500', 'http://127.0.0.1:8500'],
    ['[::]:8500', 'http://[::1]:8500'],
    ['10.0.0.1:80', 'http://10.0.0.1:80'],
  ] as const
  for (const [open, address] of cases)
    assert.deepEqual(buildLocalApiConnection({ http: [open], https: [] }, undefined), { address })
  assert.deepEqual(buildLocalApiConnection({ http: [], https: ['0.0.0.0:8501'] }, identity), {
    address: 'https://127.0.0.1:8501',
    tls: { certPem: 'cert', keyPem: 'key', verify: false },
  })
  assert.equal(buildLocalApiConnection({ http: [], https: [] }, identity), undefined)
})

test('watches reach an API that serves only HTTPS on a Unix socket', async (context) => {
  const { certPem: cert, keyPem: key } = createCertificateAuthority()
  const path = join(folder, 'https.sock')
  const server = createServer({ cert, key }, (_, response) => response.end()).listen(path)
  context.after(() => server.close())
  await once(server, 'listening')
  const client = new HttpClient(
    buildLocalApiConnection({ http: [], https: [`unix://${path}`] }, undefined) ?? assert.fail(),
  )
  context.after(() => client.close())
  assert.equal((await client.request('GET', '/v1/catalog/nodes')).status, 200)
})
