/**
 * Runs the reference's procedures for machines, on two datacenters with the addresses from the pages. They start without
 * ACLs and join with the federation secret; first-server.test.ts runs the task pages.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork, type Service } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const SECRET = 'consul-federation-secret.yaml'
const AGENT = 'hanse agent -config-dir /etc/hanse'

const byHand = new Page('docs/reference/rotate-by-hand.md')
const programs = new Programs()
let dc1: Machine
let dc2: Machine
let servers: readonly [Service, Service]
let gateways: readonly [Service, Service]

before(async () => {
  removeLeftBehind()
  makeNetwork()
  dc1 = await Machine.start('dc1', ['198.51.100.1/24', '10.1.0.5/24'], programs)
  dc2 = await Machine.start('dc2', ['198.51.100.2/24', '10.2.0.5/24'], programs)
})
after(async () => {
  await programs.stop()
  removeNamespaces(['dc1', 'dc2', 'net'])
})

/** Retries a command, as a user would where the page says that a step takes a moment. */
const until = (machine: Machine, command: string, wanted = /./) =>
  eventually(`${machine.name}$ ${command}`, async () => assert.match(await machine.run(command), wanted))

const bring = async (file: string) => dc2.write(file, await dc1.run(`cat ${file}`))

async function restart(machine: Machine, server: Service): Promise<Service> {
  await server.stop()
  const started = await machine.start(AGENT)
  await until(machine, 'curl -sS http://127.0.0.1:8500/v1/status/leader', /:8300/)
  return started
}

async function seeEachOther(commands: readonly string[]): Promise<void> {
  for (const machine of [dc1, dc2]) for (const command of commands) await until(machine, command)
}
const VERIFIED = [
  'hanse catalog services -datacenter dc1',
  'hanse catalog services -datacenter dc2',
  'hanse federation status',
]

/** Starts a built-in mesh gateway of the datacenter with this number. */
const gatewayOf = (number: number) =>
  `hanse connect proxy -gateway=mesh -register -expose-servers -address 10.${number}.0.5:8443 -wan-address 198.51.100.${number}:8443`

test('a primary and a secondary are set up and see each other', async () => {
  await new Page('docs/guides/machines.md').run('init', dc1)
  await dc1.write('/etc/hanse/acl.hcl', 'acl { enabled = false }\n')
  await dc1.run('cp /etc/hanse/consul-agent-ca*.pem .')
  const [server1, gateway1] = [await dc1.start(AGENT), await dc1.start(gatewayOf(1))]

  const page = new Page('docs/reference/federation-secret.md')
  await page.until('secret', dc1)
  await bring(SECRET)
  await page.run('import', dc2)
  await dc2.write('/etc/hanse/server.json', page.text('server.json'))
  servers = [server1, await dc2.start(page.command('agent'))]
  gateways = [gateway1, await dc2.start(page.command('gateway'))]
  await seeEachOther(page.commands('verify'))
})

test('DNS and HTTP discover services in both datacenters, as documented', async () => {
  const page = new Page('docs/reference/service-discovery.md')
  await dc1.write('web.hcl', page.text('web.hcl'))
  await page.until('register', dc1)
  await page.until('dns', dc1, { isUnordered: true })
  await page.until('http', dc1)
  await page.until('filters', dc1)
  await page.until('blocking', dc1)
  await page.run('register-remote', dc2)
  await page.until('remote', dc1)
  await dc1.write('/etc/hanse/wan.hcl', page.text('wan.hcl'))
  servers = [await restart(dc1, servers[0]), servers[1]]
  await page.until('translated', dc1)
  await page.until('prepared', dc1)
  await dc1.run('rm /etc/hanse/wan.hcl && hanse services deregister web.hcl')
  await dc2.run('hanse services deregister -id web')
})

test('a service has health checks, including a script check', async () => {
  const page = new Page('docs/reference/health-checks.md')
  await dc1.write('/etc/hanse/billing.hcl', page.text('billing.hcl'))
  servers = [await restart(dc1, servers[0]), servers[1]]
  await until(dc1, page.command('list'), /"Name":"disk"[^}]*"Status":"passing"/)
})

test('a service calls a service in the other datacenter until an intention denies it', async () => {
  const call = 'curl -sS http://127.0.0.1:9191'
  const answer = `require('http').createServer((_, response) => response.end('this is api')).listen(9090)`
  const api = await dc2.start(`${process.execPath} -e "${answer}"`)
  const across = new Page('docs/guides/call-another-datacenter.md')
  await dc2.write('api.json', new Page('docs/guides/mesh-on-machines.md').text('api.json'))
  await dc1.write('web.json', across.text('web-dc3.json').replace('dc3', 'dc2'))
  await dc2.run('hanse services register api.json')
  await dc1.run('hanse services register web.json')
  const sidecars = [
    await dc2.start('hanse connect proxy -sidecar-for api'),
    await dc1.start('hanse connect proxy -sidecar-for web'),
  ]

  const intentions = new Page('docs/guides/intentions-on-machines.md')
  await intentions.run('namespace', dc1)
  await intentions.run('check', dc1)
  await intentions.run('undo', dc1)
  await until(dc1, call, /this is api/)
  await dc1.run('hanse intention create -deny web api')
  await eventually('the call is denied', async () => assert.notEqual((await dc1.try(call)).status, 0))
  const { status, output } = await dc1.try('hanse troubleshoot call web api')
  assert.equal(status, 1)
  assert.deepEqual(output.match(/✗.*/g)?.[0], '✗ the intention from "web" to "api" denies it [inferred]')
  assert.match(output, /✓ traffic goes through the mesh gateways of dc2: 198\.51\.100\.2:8443/)
  assert.match(output, / from web to api .*\[observed\]\n/)

  await dc1.run('hanse intention delete web api')
  await intentions.run('one-datacenter', dc1)
  await until(dc1, call, /this is api/)
  await dc1.run('hanse intention delete -source-datacenter dc1 web api')

  const proxies = new Page('docs/reference/mesh-on-machines.md')
  await dc1.run('hanse intention delete web api')
  await dc1.write('/etc/hanse/envoy.hcl', new Page('docs/guides/envoy-on-machines.md').text('envoy.hcl'))
  servers = [await restart(dc1, servers[0]), servers[1]]
  await dc1.run(`ln -s ${process.env.HANSE_ENVOY} /usr/local/bin/envoy`)
  await sidecars.pop()?.stop()
  sidecars.push(await dc1.start('hanse connect envoy -sidecar-for web'))
  await until(dc1, call, /this is api/)
  await gateways[0].stop()
  const gateway = await dc1.start(proxies.command('envoy-gateway'))
  await until(dc1, call, /this is api/)
  await seeEachOther(VERIFIED)
  await dc1.write('ports.hcl', proxies.text('ports.hcl'))
  await dc1.run('hanse validate /etc/hanse ports.hcl')
  await new Page('docs/reference/envoy-metrics.md').run('prometheus', dc1)
  await sidecars.pop()?.stop()
  sidecars.push(await dc1.start('hanse connect envoy -sidecar-for web'))
  await until(dc1, 'curl -sS http://127.0.0.1:9102/metrics', /envoy_/)
  const traffic = new Page('docs/reference/traffic-management.md')
  await dc1.write('web-defaults.json', traffic.text('web-defaults.json'))
  await traffic.run('write-web-defaults', dc1)
  await until(dc1, 'curl -sS http://127.0.0.1:19000/config_dump', /x-served-by/)
  await dc1.write('mesh.json', new Page('docs/reference/intentions.md').text('mesh.json'))
  await dc1.run('hanse config write mesh.json')
  await until(dc1, 'hanse config read -kind mesh -name mesh', /"MergeSlashes": true/)
  await dc1.run('hanse config delete -kind mesh -name mesh')
  await gateway.stop()
  gateways = [await dc1.start(gatewayOf(1)), gateways[1]]

  for (const each of [...sidecars, api]) await each.stop()
  await dc1.run('hanse services deregister web.json')
  await dc2.run('hanse services deregister api.json')
})

test('ACLs are enabled in a running federation', async () => {
  const page = new Page('docs/reference/enable-acls.md')
  await dc1.write('/etc/hanse/acl.hcl', page.text('acl.hcl'))
  const server1 = await restart(dc1, servers[0])
  await page.run('bootstrap', dc1)
  await dc1.write('replication.hcl', page.text('replication.hcl'))
  await dc1.write('mesh-gateway.hcl', page.text('mesh-gateway.hcl'))
  await page.run('tokens', dc1)
  await gateways[0].stop()
  const gateway1 = await dc1.start(page.command('gateway'))

  await page.until('secret', dc1)
  for (const file of [SECRET, 'management.token', 'mesh-gateway.token']) await bring(file)
  await page.run('import', dc2)
  servers = [server1, await restart(dc2, servers[1])]
  await gateways[1].stop()
  gateways = [gateway1, await dc2.start(`CONSUL_HTTP_TOKEN_FILE=mesh-gateway.token ${gatewayOf(2)}`)]
  assert.match((await dc2.try('hanse kv put a b')).output, /Permission denied/)
  await dc2.run('export CONSUL_HTTP_TOKEN_FILE=$PWD/management.token')
  await seeEachOther(VERIFIED)
})

test('the examples of an external etcd and of auto_encrypt are valid configuration', async () => {
  const validate = async (text: string) => {
    await dc1.write('example.hcl', text)
    await dc1.run('hanse validate /etc/hanse example.hcl')
  }
  await dc1.run('hanse tls cert create -client && cp consul-agent-ca.pem /etc/hanse/etcd-ca.pem')
  await dc1.run('cp dc1-client-consul-0.pem /etc/hanse/etcd-client.pem')
  await dc1.run('cp dc1-client-consul-0-key.pem /etc/hanse/etcd-client-key.pem')
  await validate(new Page('docs/reference/high-availability.md').text('external-etcd.hcl'))
  await validate(new Page('docs/reference/consul-federation.md').text('allow-auto-encrypt'))
})

test('a watch runs its handler when a key changes', async () => {
  const watches = new Page('docs/reference/locks-and-watches.md').text('watches.hcl')
  await dc1.write('/usr/local/bin/reload-web', '#!/bin/sh\ncat >> /var/work/reloaded\n')
  await dc1.run('chmod 755 /usr/local/bin/reload-web')
  const token = (await dc1.run('cat management.token')).trim()
  // The HTTP handler stays on this machine.
  const local = watches.replace('https://hooks.example.com', 'http://127.0.0.1:8080')
  await dc1.write('/etc/hanse/watches.hcl', local.replace(/<token that [^>]*>/g, token))
  await dc1.run('hanse reload')
  await dc1.run('hanse kv put web/config 1')
  await until(dc1, 'cat reloaded', /"Key":"web\/config"/)
  await dc1.run('rm /etc/hanse/watches.hcl && hanse reload')
})

test('the gossip key is rotated in all datacenters', async () => {
  await byHand.run('install-key', dc1)
  await until(dc1, 'hanse keyring -list | grep -c "$NEW"', /3/)
  await byHand.run('use-key', dc1)
  assert.equal((await dc1.try('hanse keyring -list | grep "$OLD"')).output, '')
})

test('a snapshot is saved, and restored on a machine that has lost its data', async () => {
  const page = new Page('docs/reference/backups.md')
  assert.match(await page.run('save', dc1), /"Key":"web\/config"/)
  await page.run('restore', dc1)
  await servers[0].stop()
  await dc1.run('rm -r /var/lib/hanse')
  servers = [await dc1.start(AGENT), servers[1]]
  await until(dc1, 'curl -sS http://127.0.0.1:8500/v1/status/leader', /:8300/)
  await new Page('docs/reference/recovery.md').run('restore-empty', dc1)
  assert.equal(await dc1.run('hanse kv get web/config'), '1\n')
  await seeEachOther(VERIFIED)
})

test('a healthy federation reports no problems', async () => {
  await seeEachOther(new Page('docs/operations/troubleshooting-on-machines.md').commands('status'))
  // test/compat/dashboard.test.ts scrapes with a real Prometheus. This request has no token, and only checks that the
  // path exists.
  const scrape = new Page('docs/reference/monitoring.md').text('prometheus.yaml')
  const [, path = ''] = /metrics_path: (\S+)/.exec(scrape) ?? []
  const answer = `curl -sS -o /dev/null -w '%{http_code}' http://127.0.0.1:8500${path}`
  assert.match(await dc1.run(answer), /^(?:200|403)$/)
})

test('gossip is restricted to the networks of the servers', async () => {
  const members = byHand.text('members.hcl')
  await dc1.write('/etc/hanse/members.hcl', members)
  await dc2.write('/etc/hanse/members.hcl', members.replace('10.1.0.0', '10.2.0.0'))
  servers = [await restart(dc1, servers[0]), await restart(dc2, servers[1])]
  await seeEachOther(VERIFIED)
  assert.match(await byHand.run('members', dc1), / alive /)
})

test("the servers' CA is replaced in all datacenters", async () => {
  await byHand.run('new-ca', dc1)
  await bring('both.pem')
  for (const machine of [dc1, dc2]) await byHand.run('trust-both', machine)
  const renew = byHand.commands('new-certificate')
  for (const command of renew) await dc1.run(command)
  const [create = '', ...use] = renew.map((command) => command.replaceAll('dc1', 'dc2').replace('10.1.', '10.2.'))
  await dc1.run(create)
  for (const file of ['dc2-server-consul-0.pem', 'dc2-server-consul-0-key.pem', 'consul-agent-ca.pem'])
    await bring(file)
  for (const command of use) await dc2.run(command)
  await seeEachOther(VERIFIED)

  const [forget = '', again] = byHand.commands('remove-old-ca')
  assert.equal(again, 'systemctl restart hanse')
  for (const machine of [dc1, dc2]) await machine.run(forget)
  servers = [await restart(dc1, servers[0]), await restart(dc2, servers[1])]
  await seeEachOther(VERIFIED)
  assert.equal(await dc2.run('grep -c BEGIN /etc/hanse/consul-agent-ca.pem'), '1\n')
})

test('the mesh root is replaced by a change of its key size', async () => {
  await dc1.write('new-root.json', byHand.text('new-root.json'))
  await byHand.run('set-config', dc1)
  const roots = 'curl -sS http://127.0.0.1:8500/v1/connect/ca/roots'
  for (const machine of [dc1, dc2]) await until(machine, roots, /"RootCert".*"RootCert"/)
})

test('recovery from a stolen federation secret, a leaked token and a stolen service key', async () => {
  const page = new Page('docs/reference/leaked-credentials.md')
  await dc1.run("hanse acl token create -service-identity web | sed -n 's/^SecretID: *//p' > leaked.token")
  await bring('leaked.token')
  const printed = await page.run('compromised', dc1)
  assert.match(printed, /The rotation is complete.*global token/s)
  await bring('new-management.token')
  for (const machine of [dc1, dc2]) {
    assert.notEqual((await machine.try('hanse acl token list')).status, 0)
    await machine.run('export CONSUL_HTTP_TOKEN_FILE=$PWD/new-management.token')
  }
  for (const machine of [dc1, dc2]) await until(machine, 'hanse catalog services -datacenter dc2')

  await until(dc2, 'hanse acl token read -self -token-file leaked.token')
  await page.run('delete-token', dc1)
  await eventually('the other datacenter rejects the token too', async () =>
    assert.notEqual((await dc2.try('hanse acl token read -self -token-file leaked.token')).status, 0),
  )
  for (const command of [page.command('block'), page.command('unblock')]) {
    assert.match(await dc1.run(command.replace(' -wait -context dc1', '')), /locked: hello_client => \*/)
  }
})
