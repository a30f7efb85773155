/**
 * Runs the task pages for machines, from the server that `hanse init` sets up with ACLs. Each test builds on the earlier ones.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { etcdBinary } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork, type Service } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const AGENT = 'hanse agent -config-dir /etc/hanse'
const AS_MANAGER = 'export CONSUL_HTTP_TOKEN_FILE=/etc/hanse/management.token'

const mesh = new Page('docs/guides/mesh-on-machines.md')
const programs = new Programs()
let s1: Machine
let dc3: Machine
let server: Service
let sidecars: readonly [api: Service, web: Service]

async function startMachine(name: string, addresses: readonly string[]): Promise<Machine> {
  const machine = await Machine.start(name, addresses, programs)
  await machine.run(`hostname ${name}`)
  return machine
}

before(async () => {
  removeLeftBehind()
  makeNetwork()
  s1 = await startMachine('s1', ['198.51.100.1/24', '10.1.0.5/24'])
  dc3 = await startMachine('dc3', ['198.51.100.3/24', '10.3.0.5/24'])
})
after(async () => {
  await programs.stop()
  removeNamespaces(['s1', 's2', 's3', 'dc3', 'net'])
})

const until = (machine: Machine, command: string, wanted = /./) =>
  eventually(`${machine.name}$ ${command}`, async () => assert.match(await machine.run(command), wanted))

const serve = (machine: Machine, port: number, text: string) =>
  machine.start(`${process.execPath} -e "http.createServer((_, r) => r.end('${text}')).listen(${port}, '127.0.0.1')"`)

test('the server and its gateway start, and a request needs a token', async () => {
  const page = new Page('docs/guides/machines.md')
  const printed = await page.run('init', s1)
  assert.equal(await s1.run('hanse validate /etc/hanse'), 'Configuration is valid!\n')
  server = await s1.start(page.command('agent'))
  await page.until('members', s1)
  await page.run('gateway-token', s1)
  for (const command of [page.command('gateway-token'), page.command('gateway').replace(/ *\\\n */, ' ')])
    assert.ok(printed.includes(command.replace('198.51.100.1', 'WAN-ADDRESS')), printed)
  await s1.start(page.command('gateway'))
  await page.until('services', s1)
  assert.match((await s1.try('CONSUL_HTTP_TOKEN_FILE= hanse kv put a b')).output, /Permission denied/)
})

test("an application's token writes only its own keys", async () => {
  const page = new Page('docs/guides/tokens.md')
  await s1.write('reports.hcl', page.text('reports.hcl'))
  await page.run('create', s1)
  await page.run('use', s1)
  await page.run('undo', s1)
  assert.match((await s1.try('hanse kv get -token-file reports.token reports/title')).output, /ACL not found/)
})

test('DNS and HTTP find a service while its check passes', async () => {
  const page = new Page('docs/guides/service-discovery.md')
  const billing = await serve(s1, 8080, 'ok')
  await s1.write('billing.hcl', page.text('billing.hcl'))
  await page.run('register', s1)
  await s1.write('anonymous.hcl', page.text('anonymous.hcl'))
  await page.run('anonymous', s1)
  await page.until('dig', s1)
  await page.run('curl', s1)
  await billing.stop()
  await page.until('critical', s1)
  for (const { command } of [page.example('dig'), page.example('curl')]) await until(s1, command, /^$/)
  await page.run('undo', s1)
  await until(s1, 'curl -sS http://127.0.0.1:8500/v1/catalog/nodes', /^\[\]/)
})

test('a watch keeps a file up to date', async () => {
  const page = new Page('docs/guides/watches.md')
  await page.run('put', s1)
  const watch = await s1.start(page.command('watch'))
  await until(s1, 'cat color.txt', /blue/)
  await page.until('change', s1)
  await watch.stop()
  await page.run('undo', s1)
})

test('a lock admits one job at a time', async () => {
  const page = new Page('docs/guides/locks.md')
  const holder = await s1.start(page.command('hold'))
  await until(s1, 'hanse kv get -detailed jobs/report/.lock', /^Session +\w/m)
  assert.doesNotMatch(await page.run('wait', s1), /my turn/)
  await holder.stop()
  await page.run('turn', s1)
})

test('a call between two sidecars needs an intention', async () => {
  await serve(s1, 9090, 'this is api')
  await s1.write('api.json', mesh.text('api.json'))
  await s1.write('web.json', mesh.text('web.json'))
  await mesh.run('register', s1)
  await mesh.run('tokens', s1)
  const [api = '', web = ''] = mesh.commands('sidecars')
  sidecars = [await s1.start(api), await s1.start(web)]
  assert.match((await s1.try('hanse intention check web api')).output, /Denied/)
  await mesh.run('allow', s1)
  await mesh.until('call', s1)
})

test('the trace of a denied call names the intention', async () => {
  await s1.run('hanse intention create -replace -deny -wait web api')
  assert.notEqual((await s1.try(mesh.example('call').command)).status, 0)
  await new Page('docs/operations/troubleshooting-on-machines.md').until('trace', s1, { mayFail: true })
  await s1.run('hanse intention create -replace -allow web api')
  await mesh.until('call', s1)
})

test('a second datacenter joins by invitation', async () => {
  const page = new Page('docs/guides/federate-machines.md')
  await page.run('invite', s1)
  await dc3.write('dc3.invitation', await s1.run('cat dc3.invitation'))
  await page.run('join', dc3)
  await dc3.write('/etc/hanse/server.json', page.text('server.json'))
  await dc3.start(page.command('agent'))
  await until(dc3, `${AS_MANAGER}; hanse acl token read -self`)
  await page.run('gateway-token', dc3)
  await dc3.start(page.command('gateway'))
  await page.until('catalog', s1)
})

test('a call reaches the other datacenter through the gateways', async () => {
  const page = new Page('docs/guides/call-another-datacenter.md')
  await serve(dc3, 9090, 'this is api in dc3')
  await dc3.write('api.json', mesh.text('api.json'))
  await dc3.run('hanse services register api.json')
  const [token = ''] = mesh.commands('tokens')
  await dc3.run(token.replace('token create', 'token create -local'))
  await dc3.start(mesh.commands('sidecars')[0] ?? '')
  await s1.write('web-dc3.json', page.text('web-dc3.json'))
  await page.until('call', s1)
  await page.run('undo', s1)
  await mesh.until('call', s1)
})

test('Envoy replaces a built-in sidecar', async () => {
  const page = new Page('docs/guides/envoy-on-machines.md')
  await s1.run(`ln -s ${process.env.HANSE_ENVOY} /usr/local/bin/envoy`)
  await s1.write('/etc/hanse/envoy.hcl', page.text('envoy.hcl'))
  await server.stop()
  server = await s1.start(AGENT)
  await until(s1, 'hanse acl token read -self')
  await sidecars[1].stop()
  const envoy = await s1.start(page.command('envoy'))
  await page.until('check', s1)
  for (const each of [envoy, sidecars[0]]) await each.stop()
  await mesh.run('undo', s1)
  assert.equal(await s1.run('hanse catalog services'), 'consul\nmesh-gateway\n')
})

test('the datacenter grows to three servers and shrinks again, and keeps its data', async () => {
  const page = new Page('docs/operations/add-servers.md')
  await s1.run('hanse kv put kept yes')
  await s1.write('/etc/hanse/servers.json', page.text('servers.json'))
  const files = await s1.run('tar -C /etc -cz hanse | base64')
  const added: Machine[] = []
  for (const [name, address] of Object.entries({ s2: '10.1.0.6', s3: '10.1.0.7' })) {
    const machine = await startMachine(name, [`${address}/24`])
    await machine.write('files', files)
    await machine.run(`base64 -d files | tar -C /etc -xz; ${AS_MANAGER}`)
    await page.run('address', machine, { change: (command) => command.replace('10.1.0.6', address) })
    added.push(machine)
  }
  await server.stop()
  const servers = new Map<Machine, Service>()
  for (const machine of [s1, ...added]) {
    await machine.run(`ln -s ${etcdBinary()} /usr/local/bin/etcd`)
    servers.set(machine, await machine.start(page.command('agent')))
  }
  await page.until('health', s1)
  for (const machine of added.toReversed()) {
    await until(machine, 'hanse kv get kept', /^yes$/m)
    await page.run('leave', machine)
    await eventually('the server has exited', () => assert.rejects(async () => servers.get(machine)?.log()))
  }
  await until(s1, 'hanse kv put written yes && hanse kv get kept', /^yes$/m)
})
