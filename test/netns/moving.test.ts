/**
 * Runs `docs/guides/consul-federation.md` and its reference verbatim, on two machines with the addresses from the page.
 *
 * Consul is not installed: the primary runs Hanse, which has the same commands and API, with `consul` as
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
const REPLICATION =
  'acl = "write" operator = "write" agent_prefix "" { policy = "read" } node_prefix "" { policy = "write" }'
const READS = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'

const page = new Page('docs/guides/consul-federation.md')
const reference = new Page('docs/reference/consul-federation.md')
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

async function startServer(machine: Machine, command: string): Promise<Service> {
  const server = await machine.start(command)
  await until(machine, 'curl -sS http://127.0.0.1:8500/v1/status/leader', /:8300/)
  return server
}

async function startSecondary(): Promise<void> {
  running.set(dc2, [await startServer(dc2, page.command('agent')), await dc2.start(page.command('gateway'))])
}

/** Stops the gateway, and then the server, which `leave` makes exit. */
async function stop(machine: Machine, leave: () => Promise<unknown>): Promise<void> {
  await running.get(machine)?.[1].stop()
  await leave()
  await running.get(machine)?.[0].stop()
}

const bring = async (file: string, from: Machine, to: Machine) => to.write(file, await from.run(`cat ${file}`))

/** Gives the machine's commands the management token. */
async function logIn(machine: Machine): Promise<void> {
  await machine.write('management.token', `${TOKEN}\n`)
  await machine.run('export CONSUL_HTTP_TOKEN_FILE=$PWD/management.token')
}

/** Starts the primary: "Consul" with ACLs. */
async function startPrimary(): Promise<void> {
  const server = await startServer(dc1, CONSUL)
  for (const [name, rules] of [
    ['replication', `${REPLICATION} service_prefix "" { policy = "read" intentions = "read" }`],
    ['mesh-gateway', `service "mesh-gateway" { policy = "write" } ${READS}`],
  ]) {
    await dc1.run(`consul acl policy create -name ${name} -rules '${rules}'`)
    await dc1.run(`consul acl token create -policy-name ${name} | sed -n 's/^SecretID: *//p' > ${name}.token`)
  }
  const flags = '-gateway=mesh -register -expose-servers -address 10.1.0.5:8443 -wan-address 198.51.100.1:8443'
  const gateway = `CONSUL_HTTP_TOKEN_FILE=mesh-gateway.token consul connect proxy ${flags}`
  running.set(dc1, [server, await dc1.start(gateway)])
}

test('a Consul primary has a federation secret', async () => {
  for (const machine of [dc1, dc2]) {
    await machine.write('/usr/local/bin/consul', '#!/bin/sh\nexec hanse "$@"\n')
    await machine.run('chmod 755 /usr/local/bin/consul; mkdir -p /etc/consul.d')
    await logIn(machine)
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
  await startPrimary()
  await page.until('secret', dc1)

  for (const name of [SECRET, 'mesh-gateway.token']) await bring(name, dc1, dc2)
  await dc1.run(`echo '{"Kind": "service-defaults", "Name": "web", "Protocol": "http"}' | consul config write -`)
  await dc2.write('web.json', '{ "service": { "name": "web", "port": 80 } }\n')
})

test("a new secondary has the primary's data", async () => {
  await page.run('import', dc2)
  await dc2.write('/etc/hanse/server.json', page.text('server.json'))
  await startSecondary()
  await page.until('members', dc2)
  await page.until('catalog', dc1)
  await until(dc2, 'hanse services register web.json')
  await until(dc2, 'hanse federation status')
  await until(dc2, 'hanse config read -kind service-defaults -name web', /"Protocol": "http"/)
  await until(dc1, 'consul catalog services -datacenter dc2', /web/)
  await reference.until('operate', dc2)
  assert.match(await dc2.run('hanse members -wan -detailed'), /build=\S*hanse/)
})

test('the secondary leaves, and can return', async () => {
  await stop(dc2, () => page.run('leave', dc2))
  await until(dc1, 'consul members -wan', /\.dc2 +\S+ +left/)
  await startSecondary()
  await page.until('members', dc2)
})

test("the secondary becomes the primary, with all of the old primary's data, and creates its own root", async () => {
  const roots = async () =>
    (await dc2.run('curl -sS http://127.0.0.1:8500/v1/connect/ca/roots')).match(/"RootCert"/g)?.length
  assert.equal(await roots(), 1)
  await stop(dc1, () => reference.run('leave', dc1))
  await reference.run('edit', dc2)
  const [server, gateway] = running.get(dc2) ?? []
  await server?.stop()
  assert.ok(gateway)
  running.set(dc2, [await startServer(dc2, page.command('agent')), gateway])
  await eventually('there is a new root in addition to the old root', async () => assert.equal(await roots(), 2))
  await dc2.run(`echo '{"Kind": "service-defaults", "Name": "api", "Protocol": "grpc"}' | hanse config write -`)
  assert.match(await dc2.run('hanse config list -kind service-defaults'), /^api\nweb\n$/)
})
