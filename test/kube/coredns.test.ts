/**
 * Runs the Corefile block that `hanse k8s dns` writes in a real CoreDNS on loopback. Needs no cluster.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { addServerBlock, buildNodeLocalCorefile } from '#kubernetes'
import { findFreePorts } from '#local'
import { askDns } from '../support/dns.ts'
import { eventually } from '../support/eventually.ts'
import { testServers } from '../support/servers.ts'

test('CoreDNS serves an expired answer only while the servers are down', async (context) => {
  const [port = 0, dns = 0, http = 0, rpc = 0, serf_lan = 0, serf_wan = 0] = await findFreePorts(6)
  const ports = { dns, http, server: rpc, serf_lan, serf_wan, grpc_tls: -1 }
  const server = await (await testServers(context)).start('s1', { ports })
  const names = ['idle', 'down', 'polled']
  const register = async (Address: string) => {
    for (const Name of names)
      await server.client.expect('PUT', '/v1/agent/service/register', { body: { Name, Address } })
  }
  await register('10.1.0.1')
  const folder = mkdtempSync(join(tmpdir(), 'coredns-'))
  const corefile = join(folder, 'Corefile')
  writeFileSync(
    corefile,
    addServerBlock(`.:${port} {\n    bind 127.0.0.1\n}\n`, { domain: 'consul', address: `127.0.0.1:${dns}` }),
  )
  const coredns = spawn('coredns', ['-conf', corefile], { stdio: ['ignore', 'ignore', 'inherit'] })
  context.after(() => {
    coredns.kill()
    rmSync(folder, { recursive: true })
  })
  const resolve = async (name: string) => String(await askDns(port, `${name}.service.consul`, 'A'))
  for (const name of names) await eventually(`${name} is cached`, async () => (await resolve(name)) === '10.1.0.1')

  await register('10.1.0.2')
  // This name was cached last, so once it has expired, the others have too.
  await eventually('the cache has expired', async () => (await resolve('polled')) === '10.1.0.2')
  assert.equal(await resolve('idle'), '10.1.0.2')
  await server.agent.shutdown()
  await eventually('the stale answer is served', async () => (await resolve('down')) === '10.1.0.1')
})

test('the block for NodeLocal DNSCache answers on each address of the cache', async (context) => {
  const [port = 0, dns = 0, http = 0, rpc = 0, serf_lan = 0, serf_wan = 0] = await findFreePorts(6)
  const ports = { dns, http, server: rpc, serf_lan, serf_wan, grpc_tls: -1 }
  const server = await (await testServers(context)).start('s1', { ports })
  await server.client.expect('PUT', '/v1/agent/service/register', { body: { Name: 'api', Address: '10.1.0.1' } })
  const addresses = ['127.0.0.1', '127.0.0.2']
  const block = (zone: string) => `${zone}:${port} {\n    bind ${addresses.join(' ')}\n    errors\n}\n`
  const forwarded = { domain: 'consul', address: `127.0.0.1:${dns}` }
  const text = buildNodeLocalCorefile(block('cluster.local') + block('.'), forwarded, {
    clusterDns: [],
    stub: undefined,
  })
  const folder = mkdtempSync(join(tmpdir(), 'coredns-'))
  writeFileSync(join(folder, 'Corefile'), text ?? '')
  const coredns = spawn('coredns', ['-conf', join(folder, 'Corefile')], { stdio: ['ignore', 'ignore', 'inherit'] })
  context.after(() => {
    coredns.kill()
    rmSync(folder, { recursive: true })
  })
  for (const address of addresses) {
    const resolver = new Resolver({ timeout: 1_000, tries: 1 })
    resolver.setServers([`${address}:${port}`])
    await eventually(
      `${address} answers`,
      async () => String(await resolver.resolve4('api.service.consul')) === '10.1.0.1',
    )
  }
})
