/**
 * Runs `docs/guides/migrate-from-consul.md` verbatim, on two machines with the addresses from the page.
 *
 * Consul is not installed: the datacenters to migrate run Hanse, which has the same commands and API, with `consul` as
 * an alias. The recordings in `test/vectors/` cover the responses in which Consul servers differ.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork, type Service } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const SECRET = 'consul-federation-secret.yaml'
const TOKEN = 'aaaaaaaa-0000-4000-8000-00000000000a'
const CONSUL = 'consul agent -config-dir /etc/consul.d'
const HANSE = 'hanse agent -config-dir /etc/hanse'
const REPLICATION =
  'acl = "write" operator = "write" agent_prefix "" { policy = "read" } node_prefix "" { policy = "write" }'
const READS = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'

const page = new Page('docs/guides/migrate-from-consul.md')
const programs = new Programs()
let dc1: Machine
let dc2: Machine
/** The server and the gateway of each datacenter. */
const running = new Map<Machine, readonly [Service, Service]>()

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

const until = (machine: Machine, command: string, wanted = /./) =>
  eventually(`${machine.name}$ ${command}`, async () => assert.match(await machine.run(command), wanted))

/** Runs the next code block. Each command is retried until it succeeds. */
async function follow(machine: Machine, beginning: string): Promise<void> {
  for (const command of page.commands(beginning)) await until(machine, command, /^/)
}

async function startServer(machine: Machine, command: string): Promise<Service> {
  const server = await machine.start(command)
  await until(machine, 'curl -sS http://127.0.0.1:8500/v1/status/leader', /:8300/)
  return server
}

/** Runs the block that starts the server, then the block that starts the gateway. */
async function start(machine: Machine): Promise<void> {
  const [server = ''] = page.commands('hanse agent')
  const started = await startServer(machine, server)
  const [gateway = ''] = page.commands('CONSUL_HTTP_TOKEN_FILE=mesh-gateway.token')
  running.set(machine, [started, await machine.start(gateway)])
}

async function leave(machine: Machine, beginning: string): Promise<void> {
  await running.get(machine)?.[1].stop()
  await follow(machine, beginning)
  await running.get(machine)?.[0].stop()
}

const bring = async (file: string, from: Machine, to: Machine) => to.write(file, await from.run(`cat ${file}`))

/** Starts a datacenter in its state before the migration: "Consul" with ACLs. */
async function begin(machine: Machine, address: string, wan: string): Promise<void> {
  await machine.write('management.token', `${TOKEN}\n`)
  await machine.run('export CONSUL_HTTP_TOKEN_FILE=$PWD/management.token')
  const server = await startServer(machine, CONSUL)
  if (machine === dc1) {
    for (const [name, rules] of [
      ['replication', `${REPLICATION} service_prefix "" { policy = "read" intentions = "read" }`],
      ['mesh-gateway', `service "mesh-gateway" { policy = "write" } ${READS}`],
    ]) {
      await machine.run(`consul acl policy create -name ${name} -rules '${rules}'`)
      await machine.run(`consul acl token create -policy-name ${name} | sed -n 's/^SecretID: *//p' > ${name}.token`)
    }
  }
  const flags = `-gateway=mesh -register -expose-servers -address ${address}:8443 -wan-address ${wan}:8443`
  const gateway = `CONSUL_HTTP_TOKEN_FILE=mesh-gateway.token consul connect proxy ${flags}`
  running.set(machine, [server, await machine.start(gateway)])
}

test('two Consul datacenters are federated and have data to migrate', async () => {
  for (const machine of [dc1, dc2]) {
    await machine.write('/usr/local/bin/consul', '#!/bin/sh\nexec hanse "$@"\n')
    await machine.run('chmod 755 /usr/local/bin/consul; mkdir -p /etc/consul.d')
  }
  await dc1.run("consul tls ca create; consul tls cert create -server -dc dc1 -node '*'")
  await dc1.run('cp *.pem /etc/consul.d')
  const file = (name: string) => `/etc/consul.d/${name}`
  const internal_rpc = {
    ...{ ca_file: file('consul-agent-ca.pem'), cert_file: file('dc1-server-consul-0.pem') },
    ...{ key_file: file('dc1-server-consul-0-key.pem'), verify_incoming: true, verify_outgoing: true },
  }
  const settings = {
    ...{
      datacenter: 'dc1',
      primary_datacenter: 'dc1',
      server: true,
      data_dir: '/var/lib/consul',
      bind_addr: '10.1.0.5',
    },
    connect: { enabled: true, enable_mesh_gateway_wan_federation: true },
    tls: { internal_rpc: { ...internal_rpc, verify_server_hostname: true } },
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN } },
  }
  await dc1.write('/etc/consul.d/server.json', `${JSON.stringify(settings)}\n`)
  await dc1.run('echo "encrypt = \\"$(consul keygen)\\"" > /etc/consul.d/gossip.hcl')
  await begin(dc1, '10.1.0.5', '198.51.100.1')
  const [secret = ''] = page.commands('hanse federation secret')
  await until(dc1, secret)

  for (const name of [SECRET, 'mesh-gateway.token']) await bring(name, dc1, dc2)
  await dc2.run(`consul federation import ${SECRET} -dc dc2 -config-dir /etc/consul.d`)
  await dc2.write('/etc/consul.d/server.json', '{ "data_dir": "/var/lib/consul", "bind_addr": "10.2.0.5" }\n')
  await begin(dc2, '10.2.0.5', '198.51.100.2')
  for (const [machine, other] of [
    [dc1, 'dc2'],
    [dc2, 'dc1'],
  ] as const) {
    await until(machine, `consul catalog services -datacenter ${other}`, /mesh-gateway/)
    await machine.run(`consul kv put from/${machine.name} ${machine.name}`)
  }
  await dc1.run(`echo '{"Kind": "service-defaults", "Name": "web", "Protocol": "http"}' | consul config write -`)
  await dc2.write('web.json', '{ "service": { "name": "web", "port": 80 } }\n')
})

test("a migrated secondary has the primary's data and its own keys", async () => {
  await follow(dc2, 'consul snapshot save')
  await leave(dc2, 'consul leave')
  await follow(dc2, 'hanse federation import')
  await dc2.write('/etc/hanse/server.json', page.next('json', '{ "data_dir"'))
  await start(dc2)
  await follow(dc2, 'hanse kv import')
  assert.equal(await dc2.run('hanse kv get from/dc2'), 'dc2\n')
  await until(dc2, 'hanse config read -kind service-defaults -name web', /"Protocol": "http"/)
  await until(dc1, 'consul catalog services -datacenter dc2', /web/)
  await follow(dc2, 'hanse members -wan -detailed')
  assert.match(await dc2.run('hanse members -wan -detailed'), /build=\S*hanse/)
})

test("the secondary becomes the primary, with all of the old primary's data, and creates its own root", async () => {
  const roots = async () =>
    (await dc2.run('curl -sS http://127.0.0.1:8500/v1/connect/ca/roots')).match(/"RootCert"/g)?.length
  assert.equal(await roots(), 1)
  await leave(dc1, 'consul kv export')
  await follow(dc2, 'sed -i')
  const [server, gateway] = running.get(dc2) ?? []
  await server?.stop()
  assert.ok(gateway)
  running.set(dc2, [await startServer(dc2, HANSE), gateway])
  await eventually('there is a new root in addition to the old root', async () => assert.equal(await roots(), 2))
  await dc2.run(`echo '{"Kind": "service-defaults", "Name": "api", "Protocol": "grpc"}' | hanse config write -`)
  assert.match(await dc2.run('hanse config list -kind service-defaults'), /^api\nweb\n$/)
})

test('the old primary rejoins as a secondary', async () => {
  for (const name of ['consul-agent-ca.pem', 'consul-agent-ca-key.pem', 'replication.token'])
    await bring(name, dc1, dc2)
  const [secret = ''] = page.commands('hanse federation secret')
  await until(dc2, secret)
  await bring(SECRET, dc2, dc1)
  await follow(dc1, 'hanse federation import')
  await dc1.write('/etc/hanse/server.json', page.next('json', '{ "data_dir"'))
  await start(dc1)
  await follow(dc1, 'hanse kv import')
  assert.equal(await dc1.run('hanse kv get from/dc1'), 'dc1\n')
  await until(dc1, 'hanse config list -kind service-defaults', /^api\nweb\n$/)
  await until(dc1, 'curl -sS http://127.0.0.1:8500/v1/connect/ca/roots', /"RootCert".*"RootCert"/)
  for (const [machine, other] of [
    [dc1, 'dc2'],
    [dc2, 'dc1'],
  ] as const) {
    await until(machine, `hanse catalog services -datacenter ${other}`, /mesh-gateway/)
    await until(machine, 'hanse federation status')
  }
})

test('every code block of the page was run', () => {
  // operating.test.ts covers the settings for client agents.
  page.next('hcl', 'auto_encrypt { allow_tls')
  page.next('hcl', 'auto_encrypt { tls')
  assert.deepEqual(page.rest, [])
})
