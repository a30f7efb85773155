/**
 * Runs the Corefile blocks that `hanse k8s dns` writes in a real CoreDNS on loopback. Needs no cluster.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns/promises'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, type TestContext, test } from 'node:test'
import { addServerBlock, buildNodeLocalCorefile, resolveCoreDnsFeatures, serverForwardingRule } from '#k8s-commands'
import { findFreePorts } from '#local'
import { dnsAnswers } from '../support/dns.ts'
import { eventually } from '../support/eventually.ts'
import { testServers } from '../support/servers.ts'

const LOOKUP_TIMEOUT_MS = 5_000
const UNTIL_EXPIRY = { timeoutMs: 30_000, pollMs: 200 }
const CACHE_ADDRESSES = ['127.0.0.1', '127.0.0.2']
const IMAGE = execFileSync('coredns', ['-version'], { encoding: 'utf8' }).replace('CoreDNS-', 'coredns:')

function runCoreDns(context: TestContext, corefile = ''): void {
  const folder = mkdtempSync(join(tmpdir(), 'coredns-'))
  writeFileSync(join(folder, 'Corefile'), corefile)
  const coredns = spawn('coredns', ['-conf', join(folder, 'Corefile')], { stdio: ['ignore', 'ignore', 'inherit'] })
  context.after(() => {
    coredns.kill()
    rmSync(folder, { recursive: true })
  })
}

/** Queries A and AAAA together, like getaddrinfo(). @returns the addresses or the error code of each */
async function lookUp(server: string, name: string): Promise<string> {
  const resolver = new Resolver({ timeout: LOOKUP_TIMEOUT_MS, tries: 3 })
  resolver.setServers([server])
  const queries = [resolver.resolve4(`${name}.consul`), resolver.resolve6(`${name}.consul`)]
  return (await Promise.all(queries.map((query) => query.catch(({ code }) => code)))).join(' ')
}

/** Starts a server, cluster DNS, and a NodeLocal DNSCache. */
async function start(context: TestContext) {
  const [port = 0, cachePort = 0, dns = 0, http = 0, rpc = 0, serf_lan = 0, serf_wan = 0, fallback = 0] =
    await findFreePorts(8)
  const ports = { dns, http, server: rpc, serf_lan, serf_wan, grpc_tls: -1 }
  const servers = await testServers(context)
  let server = await servers.start('s1', { ports })
  const register = (Name: string, Address: string) =>
    server.client.expect('PUT', '/v1/agent/service/register', {
      body: { Name, Address, Port: 80, Connect: { Native: true } },
    })
  for (const name of ['busy', 'idle', 'last']) await register(name, '10.1.0.1')

  const forwarded = { domain: 'consul', address: `127.0.0.1:${dns}` }
  const rule = serverForwardingRule(forwarded, resolveCoreDnsFeatures([{ containers: [{ image: IMAGE }] }]), fallback)
  runCoreDns(context, addServerBlock(`.:${port} {\n    bind 127.0.0.1\n}\n`, forwarded, { rule }))
  const cluster = `127.0.0.1:${port}`
  const block = (zone: string, line: string) =>
    `${zone}:${cachePort} {\n bind ${CACHE_ADDRESSES.join(' ')}\n ${line}\n}\n`
  const ofCache = block('cluster.local', `forward . ${cluster}`) + block('.', 'errors')
  runCoreDns(context, buildNodeLocalCorefile(ofCache, forwarded, { clusterDns: [], stub: undefined }))
  const caches = CACHE_ADDRESSES.map((address) => `${address}:${cachePort}`)
  for (const each of [cluster, ...caches])
    await eventually(
      `${each} answers`,
      async () => assert.match(await lookUp(each, 'busy.virtual'), /^240\./),
      UNTIL_EXPIRY,
    )
  const restart = async () => {
    server = await servers.start('s1', { ports })
  }
  return { port, dns, cluster, caches, register, restart, stop: () => server.agent.shutdown() }
}

/** Takes a server's place on its DNS port. @returns a function that frees the port */
function standIn(port: number, respond: (query: Buffer) => Buffer | undefined): () => void {
  const udp = createSocket('udp4', (query, from) => {
    const response = respond(query)
    if (response) udp.send(response, from.port, from.address)
  })
  const tcp = createServer((socket) => {
    socket.on('error', () => {})
    socket.on('data', (framed: Buffer) => {
      const response = respond(framed.subarray(2))
      if (response) socket.end(Buffer.concat([framed.subarray(0, 2), response]))
    })
  })
  udp.bind(port, '127.0.0.1')
  tcp.listen(port, '127.0.0.1')
  return () => {
    udp.close()
    tcp.close()
  }
}

const SERVFAIL_FLAGS = Buffer.from([0x81, 0x02])
const OUTAGES: Readonly<Record<string, (port: number, unanswered: string[]) => () => void>> = {
  'refuse queries': () => () => {},
  'are silent': (port, unanswered) => standIn(port, (query) => void unanswered.push(query.toString('latin1'))),
  'return SERVFAIL': (port) =>
    standIn(port, (query) => Buffer.concat([query.subarray(0, 2), SERVFAIL_FLAGS, query.subarray(4)])),
}

// Each test waits for CoreDNS's cache to expire.
describe('CoreDNS', { concurrency: true }, () => {
  test('serves no expired answer or denial while the servers are up', async (context) => {
    const { cluster, register } = await start(context)
    assert.equal(await lookUp(cluster, 'idle.service'), '10.1.0.1 ENODATA')
    assert.equal(await lookUp(cluster, 'new.service'), 'ENOTFOUND ENOTFOUND')
    assert.equal(await lookUp(cluster, 'new.virtual'), 'ENODATA ENODATA')
    for (const name of ['idle', 'new']) await register(name, '10.1.0.2')
    // A query would refresh the name. The expiry therefore shows only in another CoreDNS, which has no server.
    const other = await start(context)
    await lookUp(other.cluster, 'last.service')
    await other.stop()
    await untilStale(other.port, async () => {})
    for (const name of ['idle', 'new']) assert.equal(await lookUp(cluster, `${name}.service`), '10.1.0.2 ENODATA')
    assert.match(await lookUp(cluster, 'new.virtual'), /^240\./)
  })

  for (const [outage, begin] of Object.entries(OUTAGES)) {
    test(`answers cached names without delay while the servers ${outage}`, async (context) => {
      const { port, dns, cluster, caches, register, stop, restart } = await start(context)
      // The earlier denial of a name must not come back during the outage.
      await lookUp(cluster, 'late.service')
      await register('late', '10.1.0.3')
      await eventually(
        'the new service resolves',
        async () => (await lookUp(cluster, 'late.service')) === '10.1.0.3 ENODATA',
      )
      // The last name stands for a miss in a search list.
      const names = ['busy.virtual', 'busy.service', 'late.service', 'example.org.service']
      const lookUpAll = () =>
        Promise.all([cluster, ...caches].flatMap((each) => names.map((name) => lookUp(each, name))))
      const before = await lookUpAll()
      assert.doesNotMatch(before.join(), /ETIMEOUT|ESERVFAIL/)
      for (const name of ['idle', 'last']) await lookUp(cluster, `${name}.service`)

      await stop()
      const unanswered: string[] = []
      const end = begin(dns, unanswered)
      try {
        const seen = new Set<string>()
        await untilStale(port, async () => void seen.add(String(await lookUpAll())))
        assert.deepEqual([...seen], [String(before)])
        assert.equal(await lookUp(cluster, 'idle.service'), '10.1.0.1 ENODATA')
        assert.equal(await lookUp(cluster, 'uncached.service'), 'ESERVFAIL ESERVFAIL')
        // CoreDNS cannot have waited for a query that it never sent.
        assert.doesNotMatch(unanswered.join(), /idle|uncached/)
      } finally {
        end()
      }
      await restart()
      await register('busy', '10.1.0.2')
      await eventually('answers are fresh', async () => (await lookUp(cluster, 'busy.service')) === '10.1.0.2 ENODATA')
    })
  }
})

/** Repeats an action until the name that was cached last is stale, also for a NodeLocal DNSCache. */
async function untilStale(port: number, action: () => Promise<void>): Promise<void> {
  // The TTL reads 0 for a second before CoreDNS treats the answer as stale, and the node's cache adds two.
  let remainingPolls = 3_000 / UNTIL_EXPIRY.pollMs
  const attempt = async () => {
    await action()
    const [answer] = await dnsAnswers(port, 'last.service.consul', 'A')
    return answer?.ttl === 0 && remainingPolls-- === 0
  }
  await eventually('the cache has expired', attempt, UNTIL_EXPIRY)
}
