/**
 * The client against a real HTTP server: parameters, errors, time-outs, streams.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import http from 'node:http'
import https from 'node:https'
import { type AddressInfo, connect } from 'node:net'
import { test } from 'node:test'
import { errorCodeOf, errorMessageOf } from '#base'
import { createCertificate, createCertificateAuthority, DirEntry, list, string } from '#codec'
import {
  AGENT_MEMBERS_RESOURCE,
  AGENT_SELF_RESOURCE,
  CATALOG_SERVICES_RESOURCE,
  HttpClient,
  KEYRING_RESOURCE,
  nonNullList,
} from './index.ts'

type Handler = (request: http.IncomingMessage, response: http.ServerResponse) => void

async function withServer(handler: Handler, use: (client: HttpClient, port: number) => Promise<void>, token?: string) {
  const server = http.createServer(handler)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const client = new HttpClient({ address: `127.0.0.1:${port}`, datacenter: 'dc2', ...(token ? { token } : {}) })
  try {
    await use(client, port)
  } finally {
    client.close()
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
  }
}

test('get() sends the datacenter, flags and lists as query parameters and the token as a header', async () => {
  const seen: string[] = []
  await withServer(
    (request, response) => {
      seen.push(request.url ?? '', String(request.headers['x-consul-token']))
      response.end('["a"]')
    },
    async (client) => {
      const answer = await client.get(
        { path: '/v1/x', kind: list(string) },
        {
          query: { passing: true, tag: ['a b', 'c'], near: undefined },
        },
      )
      assert.deepEqual(answer, ['a'])
    },
    'secret-token',
  )
  assert.deepEqual(seen, ['/v1/x?dc=dc2&passing&tag=a%20b&tag=c', 'secret-token'])
})

test('requests use the path prefix of the address, HTTP unless it specifies https, and basic auth for a proxy', async () => {
  const seen: unknown[] = []
  await withServer(
    ({ url, headers }, response) => {
      seen.push(url, headers.authorization)
      response.end('[]')
    },
    async (_, port) => {
      const tls = { caPem: 'unused' }
      const client = new HttpClient({
        address: `127.0.0.1:${port}/consul/`,
        basicAuth: 'me:secret',
        namespace: 'n',
        tls,
      })
      await client.json('GET', '/v1/x')
      assert.equal(client.address, `http://127.0.0.1:${port}/consul`)
      client.close()
    },
  )
  assert.deepEqual(seen, ['/consul/v1/x?ns=n', `Basic ${Buffer.from('me:secret').toString('base64')}`])
})

test('expect() reports an unexpected status with the response body', async () => {
  await withServer(
    (_request, response) => {
      response.statusCode = 500
      response.end('No path to datacenter')
    },
    async (client) => {
      await assert.rejects(client.json('GET', '/v1/x'), {
        message: 'Unexpected response code: 500 (No path to datacenter)',
      })
    },
  )
})

test('request() reports an unreachable address and a response that is not JSON', async () => {
  const closed = new HttpClient({ address: 'http://127.0.0.1:9' })
  await assert.rejects(closed.request('GET', '/v1/x'), (error) => errorCodeOf(error) === 'API_UNREACHABLE')
  closed.close()
  await withServer(
    (_request, response) => response.end('<html>'),
    (client) => assert.rejects(client.json('GET', '/v1/x'), (error) => errorCodeOf(error) === 'API_NOT_JSON'),
  )
  assert.throws(() => new HttpClient({ address: 'ftp://x' }), { message: /HTTP address "ftp:\/\/x"/ })
})

test('get() tolerates responses from other versions, and names a field that it cannot decode', async () => {
  const answers: Readonly<Record<string, string>> = {
    '/v1/agent/self': '{"Config": {"Datacenter": "dc1", "Newer": [1]}, "DebugConfig": {}, "Stats": null}',
    '/v1/agent/members': 'null',
    '/v1/kv/a': '[{"Key": "a", "Flags": 18446744073709551615}]',
    '/v1/catalog/services': '["web"]',
    '/v1/operator/keyring': '[{"WAN": "yes"}]',
  }
  await withServer(
    (request, response) => response.end(answers[(request.url ?? '').split('?')[0] ?? '']),
    async (client) => {
      const { Config, Stats } = await client.get(AGENT_SELF_RESOURCE)
      assert.deepEqual([Config.Datacenter, Config.NodeName, Stats], ['dc1', '', {}])
      assert.deepEqual(await client.get(AGENT_MEMBERS_RESOURCE), [])
      const [entry] = await client.get({ path: '/v1/kv/a', kind: nonNullList(DirEntry) })
      assert.equal(entry?.Flags, 2n ** 64n - 1n)
      const refused = (text: string) => (error: unknown) =>
        errorCodeOf(error) === 'API_ANSWER_SHAPE' && errorMessageOf(error).endsWith(`: unexpected response: ${text}`)
      await assert.rejects(client.get(CATALOG_SERVICES_RESOURCE), refused('the body is array, not object'))
      await assert.rejects(client.get(KEYRING_RESOURCE), refused('[0].WAN is string, not bool'))
    },
  )
})

test('find() distinguishes a missing object from an unknown path', async () => {
  await withServer(
    (request, response) => response.writeHead(404).end(request.url?.startsWith('/v1/kv/') ? '' : 'Invalid URL path'),
    async (client) => {
      const kind = nonNullList(DirEntry)
      assert.equal(await client.find({ path: '/v1/kv/a', kind }), undefined)
      await assert.rejects(client.find({ path: '/v2/kv/a', kind }), /404 \(Invalid URL path\)/)
    },
  )
})

test('request() aborts on its signal and on its timeout', async () => {
  await withServer(
    () => {},
    async (client) => {
      const abort = new AbortController()
      const pending = client.request('GET', '/v1/x', { signal: abort.signal })
      abort.abort(new Error('no longer wanted'))
      await assert.rejects(pending, { message: 'no longer wanted' })
      await assert.rejects(client.request('GET', '/v1/x', { signal: abort.signal }), { message: 'no longer wanted' })
      await assert.rejects(
        client.request('GET', '/v1/x', { timeoutMs: 20 }),
        (error) => errorCodeOf(error) === 'API_TIMEOUT',
      )
    },
  )
})

test('request() extends its timeout by the wait time of a hash-based blocking query', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const asked = Promise.withResolvers<http.ServerResponse>()
  await withServer(
    (_request, response) => asked.resolve(response),
    async (client) => {
      const answer = client.request('GET', '/v1/agent/service/web', { query: { hash: 'a1', wait: '5m' } })
      answer.catch(() => undefined)
      const response = await asked.promise
      t.mock.timers.tick(5 * 60_000)
      response.end('later')
      assert.equal((await answer).body.toString(), 'later')
    },
  )
})

test('stream() yields chunks until its signal aborts', async () => {
  await withServer(
    (_request, response) => response.write('line 1\n'),
    async (client) => {
      const abort = new AbortController()
      const lines: string[] = []
      for await (const chunk of client.stream('GET', '/v1/agent/monitor', { signal: abort.signal })) {
        lines.push(chunk.toString())
        abort.abort()
      }
      assert.deepEqual(lines, ['line 1\n'])
    },
  )
})

test('request() times out connecting long before the response timeout', async () => {
  // A stopped process with a full accept backlog: the kernel ignores further connection attempts.
  const program =
    "require('net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, function () { console.log(this.address().port) })"
  const silent = spawn(process.execPath, ['-e', program], { stdio: ['ignore', 'pipe', 'inherit'] })
  const [text] = await once(silent.stdout, 'data')
  silent.kill('SIGSTOP')
  const port = Number(text)
  const waiting = Array.from({ length: 8 }, () => connect(port, '127.0.0.1').on('error', () => undefined))
  const client = new HttpClient({ address: `127.0.0.1:${port}` })
  try {
    await assert.rejects(client.request('GET', '/v1/status/leader'), /connection timed out after 5000 ms/)
  } finally {
    client.close()
    for (const socket of waiting) socket.destroy()
    silent.kill('SIGKILL')
  }
})

test('a TLS server name that is an IP address is verified against the certificate', async (context) => {
  const ca = createCertificateAuthority()
  const { certPem: cert, keyPem: key } = createCertificate({ ca, commonName: 'server', ipAddresses: ['10.0.0.1'] })
  const server = https.createServer({ cert, key }, (_, response) => response.end('{}')).listen(0, '127.0.0.1')
  context.after(() => server.close())
  await once(server, 'listening')
  const read = (serverName: string) => {
    const address = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
    const client = new HttpClient({ address, tls: { caPem: ca.certPem, serverName } })
    context.after(() => client.close())
    return client.expect('GET', '/v1/agent/self')
  }
  assert.equal((await read('10.0.0.1')).status, 200)
  await assert.rejects(read('10.0.0.2'), /10\.0\.0\.2/)
})
