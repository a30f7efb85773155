/**
 * Runs the manual's instructions for machines verbatim: every command and file, in order, on two machines with the addresses
 * from the pages. The exception is login from Kubernetes, which needs a cluster; `test/kube/login.test.ts` creates the
 * same auth method, rules and logins there.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { etcdBinary } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork, type Service } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const SECRET = 'consul-federation-secret.yaml'
const MESH = 'guides/mesh-on-machines.md'
const AGENT = 'hanse agent -config-dir /etc/hanse'

/** The pages and sections that the tests have opened. */
const pages = new Map<string, Page>()
/** The current page. */
let page: Page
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

/** Switches to a page, and resumes at its next unused block. */
function open(file: string): void {
  page = pages.get(file) ?? new Page(`docs/${file}`)
  pages.set(file, page)
}

/**
 * Runs the next code block. Every command must succeed.
 * @returns the combined output
 */
async function follow(machine: Machine, beginning: string): Promise<string> {
  let output = ''
  for (const command of page.commands(beginning)) output += await machine.run(command)
  return output
}

/** Runs the next code block, and leaves its last command running in the background. */
async function begin(machine: Machine, beginning: string): Promise<Service> {
  const commands = [...page.commands(beginning)]
  const last = commands.pop() ?? ''
  for (const command of commands) await machine.run(command)
  return machine.start(last)
}

/** Saves the next code block under the file name from the page. */
const save = (machine: Machine, path: string, language: string, beginning: string, change = (text: string) => text) =>
  machine.write(path, change(page.next(language, beginning)))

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

test('a primary and a secondary are set up and see each other', async () => {
  open('get-started/machines.md')
  await follow(dc1, 'hanse init')
  // The following pages start without ACLs, and then enable them. first-server.test.ts has them from the start.
  await dc1.write('/etc/hanse/acl.hcl', 'acl { enabled = false }\n')
  await dc1.run('cp /etc/hanse/consul-agent-ca*.pem . && touch /etc/hanse/mesh-gateway.token')
  const server1 = await begin(dc1, 'hanse agent')
  page.next('sh', 'export CONSUL_HTTP_TOKEN_FILE')
  const gateway1 = await begin(dc1, 'hanse connect proxy -gateway=mesh')
  // These blocks need systemd; systemd.test.ts runs them.
  page.next('sh', 'cp /usr/local/lib')
  page.next('sh', "echo 'GATEWAY_FLAGS")
  page.next('sh', 'useradd')
  // src/cli/config/local.test.ts covers these commands.
  page.next('sh', 'hanse config write -local')

  open('guides/federation-secret.md#federate-machines')
  const [secret = ''] = page.commands('hanse federation secret')
  await until(dc1, secret)
  await bring(SECRET)
  await follow(dc2, 'hanse federation import')
  await save(dc2, '/etc/hanse/server.json', 'json', '{ "data_dir"')
  servers = [server1, await begin(dc2, 'hanse agent')]
  gateways = [gateway1, await begin(dc2, 'hanse connect proxy -gateway=mesh')]
  await seeEachOther(page.commands('hanse members -wan'))
  // This secondary had no data before it joined; test/e2e-local/stranger-primary.test.ts covers that case.
  page.next('sh', 'hanse federation follow-primary')
})

test('DNS and HTTP discover services in both datacenters, as documented', async () => {
  open('guides/service-discovery.md#find-services')
  /** Sort the lines, because DNS records are in random order. */
  const see = async (beginning: string) => {
    for (const { command, output } of page.examples(beginning)) {
      await eventually(`dc1$ ${command}`, async () =>
        assert.match((await dc1.run(command)).trimEnd().split('\n').sort().join('\n'), output),
      )
    }
  }
  await save(dc1, 'web.hcl', 'hcl', 'services = [')
  await follow(dc1, 'hanse services register web.hcl')
  for (const beginning of ['dig', 'curl', 'curl', 'INDEX=']) await see(beginning)
  await follow(dc2, 'hanse services register -name web')
  await see('dig')
  await save(dc1, '/etc/hanse/wan.hcl', 'hcl', 'translate_wan_addrs')
  servers = [await restart(dc1, servers[0]), servers[1]]
  for (const beginning of ['dig', 'curl']) await see(beginning)
  await dc1.run('rm /etc/hanse/wan.hcl && hanse services deregister web.hcl')
  await dc2.run('hanse services deregister -id web')
})

test('a service has health checks, including a script check', async () => {
  open('guides/service-discovery.md#health-checks')
  await save(dc1, '/etc/hanse/billing.hcl', 'hcl', 'enable_local_script_checks')
  servers = [await restart(dc1, servers[0]), servers[1]]
  const [checks = ''] = page.commands('curl')
  await until(dc1, checks, /"Name":"disk"[^}]*"Status":"passing"/)
})

test('a service calls a service in the other datacenter until an intention denies it', async () => {
  open(MESH)
  const answer = `require('http').createServer((_, response) => response.end('this is api')).listen(9090)`
  const api = await dc2.start(`${process.execPath} -e "${answer}"`)
  await follow(dc1, `echo '{"Kind": "proxy-defaults"`)
  await save(dc2, 'api.json', 'json', '{ "service": { "name": "api"')
  const sidecars = [await begin(dc2, 'hanse services register api.json')]
  await save(dc1, 'web.json', 'json', '{\n  "service": {\n    "name": "web"')
  sidecars.push(await begin(dc1, 'hanse services register web.json'))

  const [call = '', deny = ''] = page.commands('curl http://127.0.0.1:9191')
  open('guides/intentions.md#intentions-on-machines')
  for (const command of page.commands("hanse intention create 'prod/*'")) await dc1.run(command)
  assert.equal((await dc1.try('hanse intention check prod/web prod/db')).status, 0)
  assert.notEqual((await dc1.try('hanse intention check prod/job prod/db')).status, 0)
  for (const names of ["'prod/*' 'prod/*'", 'prod/job prod/db']) await dc1.run(`hanse intention delete ${names}`)
  const fromOneDatacenter = page.commands('hanse intention create -deny web api')
  await until(dc1, call, /this is api/)
  await dc1.run(deny)
  await eventually('the call is denied', async () => assert.notEqual((await dc1.try(call)).status, 0))
  open('operations/troubleshooting.md#diagnose-a-failing-call')
  const [why] = page.examples('hanse troubleshoot call web api')
  const { status, output } = await dc1.try(why?.command ?? '')
  assert.equal(status, 1)
  // What follows depends on whether the sidecars have reported the calls yet.
  const [steps = '', calls] = output.split(/\n.* from web to api .*\[observed\]\n/)
  assert.ok(calls, output)
  assert.match(steps.split('\n').sort().join('\n'), why?.output ?? /^$/)

  await dc1.run('hanse intention delete web api')
  for (const command of fromOneDatacenter) await dc1.run(command)
  await until(dc1, call, /this is api/)
  await dc1.run('hanse intention delete -source-datacenter dc1 web api')

  open(MESH)
  await dc1.run('hanse intention delete web api')
  await save(dc1, '/etc/hanse/envoy.hcl', 'hcl', 'ports { grpc')
  servers = [await restart(dc1, servers[0]), servers[1]]
  await dc1.run(`ln -s ${process.env.HANSE_ENVOY} /usr/local/bin/envoy`)
  const ofWeb = sidecars.pop()
  await ofWeb?.stop()
  sidecars.push(await begin(dc1, 'hanse connect envoy -sidecar-for web'))
  await until(dc1, call, /this is api/)
  await gateways[0].stop()
  const gateway = await begin(dc1, 'hanse connect envoy -gateway=mesh')
  await until(dc1, call, /this is api/)
  await seeEachOther(VERIFIED)
  await save(dc1, 'ports.hcl', 'hcl', 'service {')
  await dc1.run('hanse validate /etc/hanse ports.hcl')
  open('guides/observe-traffic.md#envoys-own-metrics')
  await follow(dc1, `echo '{"Kind": "proxy-defaults"`)
  await sidecars.pop()?.stop()
  sidecars.push(await dc1.start('hanse connect envoy -sidecar-for web'))
  await until(dc1, 'curl -sS http://127.0.0.1:9102/metrics', /envoy_/)
  open('guides/traffic-management.md#rate-limits-and-extensions')
  await save(dc1, 'web-defaults.json', 'json', '{\n  "Kind": "service-defaults"')
  await follow(dc1, 'hanse config write web-defaults.json')
  await until(dc1, 'curl -sS http://127.0.0.1:19000/config_dump', /x-served-by/)
  open('guides/intentions.md#normalization')
  await save(dc1, 'mesh.json', 'json', '{\n  "Kind": "mesh"')
  await dc1.run('hanse config write mesh.json')
  await until(dc1, 'hanse config read -kind mesh -name mesh', /"MergeSlashes": true/)
  await dc1.run('hanse config delete -kind mesh -name mesh')
  await gateway.stop()
  const addresses = '-address 10.1.0.5:8443 -wan-address 198.51.100.1:8443'
  gateways = [await dc1.start(`hanse connect proxy -gateway=mesh -register -expose-servers ${addresses}`), gateways[1]]

  for (const each of [...sidecars, api]) await each.stop()
  await dc1.run('hanse services deregister web.json')
  await dc2.run('hanse services deregister api.json')
})

test('ACLs are enabled in a running federation', async () => {
  open('guides/access-control.md#enable-acls-on-machines')
  await save(dc1, '/etc/hanse/acl.hcl', 'hcl', 'acl {')
  const server1 = await restart(dc1, servers[0])
  await follow(dc1, 'umask 077')
  await save(dc1, 'replication.hcl', 'hcl', 'acl = "write"')
  await save(dc1, 'mesh-gateway.hcl', 'hcl', 'service "mesh-gateway"')
  await follow(dc1, 'hanse acl policy create')
  await gateways[0].stop()
  const gateway1 = await begin(dc1, 'CONSUL_HTTP_TOKEN_FILE=mesh-gateway.token hanse connect proxy')

  const [secret = ''] = page.commands('hanse federation secret -replication-token-file')
  await until(dc1, secret)
  for (const file of [SECRET, 'management.token', 'mesh-gateway.token']) await bring(file)
  await follow(dc2, 'hanse federation import -force')
  servers = [server1, await restart(dc2, servers[1])]
  await gateways[1].stop()
  const addresses = '-address 10.2.0.5:8443 -wan-address 198.51.100.2:8443'
  const gateway = `hanse connect proxy -gateway=mesh -register -expose-servers ${addresses}`
  gateways = [gateway1, await dc2.start(`CONSUL_HTTP_TOKEN_FILE=mesh-gateway.token ${gateway}`)]
  assert.match((await dc2.try('hanse kv put a b')).output, /Permission denied/)
  await dc2.run('export CONSUL_HTTP_TOKEN_FILE=$PWD/management.token')
  await seeEachOther(VERIFIED)
})

test('only two blocks need a Kubernetes cluster', () => {
  open('guides/access-control.md#log-in-with-an-auth-method')
  page.next('sh', 'kubectl create serviceaccount')
  page.next('sh', 'hanse login')
})

test('the high availability examples are valid configuration', async () => {
  open('operations/high-availability.md')
  const validated = async (language: string, beginning: string) => {
    const file = `/etc/hanse/several.${language}`
    await save(dc1, file, language, beginning)
    await dc1.run('hanse validate /etc/hanse')
    await dc1.run(`rm ${file}`)
  }
  await dc1.run(`ln -s ${etcdBinary()} /usr/local/bin/etcd`)
  await validated('json', '{\n  "bootstrap_expect": 3')
  await follow(dc1, 'hanse tls cert create -server -dc dc1 -node s2')
  // Certificates for an external etcd.
  await dc1.run('hanse tls cert create -client && cp consul-agent-ca.pem /etc/hanse/etcd-ca.pem')
  await dc1.run('cp dc1-client-consul-0.pem /etc/hanse/etcd-client.pem')
  await dc1.run('cp dc1-client-consul-0-key.pem /etc/hanse/etcd-client-key.pem')
  await validated('hcl', 'store {')
  open('guides/consul-federation.md#consul-client-agents')
  await validated('hcl', 'auto_encrypt { allow_tls')
  // This block is for a Consul agent, which is not installed.
  page.next('hcl', 'auto_encrypt { tls')
})

test('a watch runs its handler when a key changes', async () => {
  open('guides/locks-and-watches.md')
  await dc1.write('/usr/local/bin/reload-web', '#!/bin/sh\ncat >> /var/work/reloaded\n')
  await dc1.run('chmod 755 /usr/local/bin/reload-web')
  const token = (await dc1.run('cat management.token')).trim()
  await save(dc1, '/etc/hanse/watches.hcl', 'hcl', 'watches = [', (text) => text.replace(/<token that [^>]*>/g, token))
  await dc1.run('hanse reload')
  await dc1.run('hanse kv put web/config 1')
  await until(dc1, 'cat reloaded', /"Key":"web\/config"/)
  await dc1.run('rm /etc/hanse/watches.hcl && hanse reload')
})

test('the gossip key is rotated in all datacenters', async () => {
  open('operations/rotate.md#rotate-by-hand')
  await follow(dc1, 'OLD=')
  await until(dc1, 'hanse keyring -list | grep -c "$NEW"', /3/)
  await follow(dc1, 'hanse keyring -list')
  assert.equal((await dc1.try('hanse keyring -list | grep "$OLD"')).output, '')
})

test('a snapshot is saved, and restored on a machine that has lost its data', async () => {
  page = new Page('docs/operations/disaster-recovery.md')
  page.skipTo('hanse snapshot save')
  const printed = await follow(dc1, 'hanse snapshot save')
  assert.match(printed, /"Key":"web\/config"/)
  page.skipTo('hanse snapshot restore')
  await follow(dc1, 'hanse snapshot restore')
  await servers[0].stop()
  await dc1.run('rm -r /var/lib/hanse')
  servers = [await dc1.start(AGENT), servers[1]]
  await until(dc1, 'curl -sS http://127.0.0.1:8500/v1/status/leader', /:8300/)
  page.skipTo('umask 077\ncat /proc')
  await follow(dc1, 'umask 077')
  assert.equal(await dc1.run('hanse kv get web/config'), '1\n')
  await seeEachOther(VERIFIED)
  // test/e2e-local/stranger-primary.test.ts and test/kube/changes.test.ts cover data loss without a snapshot.
  page.next('sh', 'hanse federation status')
  page.next('sh', 'kubectl rollout restart')
})

test('a healthy federation reports no problems', async () => {
  open('operations/troubleshooting.md#check-the-federation')
  const [status = ''] = page.commands('hanse federation status')
  for (const machine of [dc1, dc2]) await until(machine, status)
  open('operations/monitoring.md#on-machines')
  // test/compat/dashboard.test.ts scrapes with a real Prometheus. This request has no token, and only checks that the
  // path exists.
  const [, path = ''] = /metrics_path: (\S+)/.exec(page.next('yaml', 'scrape_configs:')) ?? []
  const answer = `curl -sS -o /dev/null -w '%{http_code}' http://127.0.0.1:8500${path}`
  assert.match(await dc1.run(answer), /^(?:200|403)$/)
})

test('gossip is restricted to the networks of the servers', async () => {
  open('operations/rotate.md#rotate-by-hand')
  const members = page.next('hcl', 'serf_lan_allowed_cidrs')
  await dc1.write('/etc/hanse/members.hcl', members)
  await dc2.write('/etc/hanse/members.hcl', members.replace('10.1.0.0', '10.2.0.0'))
  servers = [await restart(dc1, servers[0]), await restart(dc2, servers[1])]
  await seeEachOther(VERIFIED)
  assert.match(await follow(dc1, 'hanse members'), / alive /)
})

test("the servers' CA is replaced in all datacenters", async () => {
  await follow(dc1, 'mkdir new-ca')
  await bring('both.pem')
  const trust = page.commands('cp both.pem')
  for (const machine of [dc1, dc2]) for (const command of trust) await machine.run(command)
  const renew = page.commands('hanse tls cert create')
  for (const command of renew) await dc1.run(command)
  const [create = '', ...use] = renew.map((command) => command.replaceAll('dc1', 'dc2').replace('10.1.', '10.2.'))
  await dc1.run(create)
  for (const file of ['dc2-server-consul-0.pem', 'dc2-server-consul-0-key.pem', 'consul-agent-ca.pem'])
    await bring(file)
  for (const command of use) await dc2.run(command)
  await seeEachOther(VERIFIED)

  const [forget = '', again] = page.commands('cp consul-agent-ca.pem')
  assert.equal(again, 'systemctl restart hanse')
  for (const machine of [dc1, dc2]) await machine.run(forget)
  servers = [await restart(dc1, servers[0]), await restart(dc2, servers[1])]
  await seeEachOther(VERIFIED)
  assert.equal(await dc2.run('grep -c BEGIN /etc/hanse/consul-agent-ca.pem'), '1\n')
})

test('the mesh root is replaced by a change of its key size', async () => {
  await save(dc1, 'new-root.json', 'json', '{ "Provider"')
  await follow(dc1, 'hanse connect ca set-config')
  const roots = 'curl -sS http://127.0.0.1:8500/v1/connect/ca/roots'
  for (const machine of [dc1, dc2]) await until(machine, roots, /"RootCert".*"RootCert"/)
})

test('recovery from a stolen federation secret, a leaked token and a stolen service key', async () => {
  open('operations/rotate.md#leaked-or-lost-credentials')
  await dc1.run("hanse acl token create -service-identity web | sed -n 's/^SecretID: *//p' > leaked.token")
  await bring('leaked.token')
  const printed = await follow(dc1, 'hanse federation rotate all -compromised')
  assert.match(printed, /The rotation is complete.*global token/s)
  await bring('new-management.token')
  for (const machine of [dc1, dc2]) {
    assert.notEqual((await machine.try('hanse acl token list')).status, 0)
    await machine.run('export CONSUL_HTTP_TOKEN_FILE=$PWD/new-management.token')
  }
  for (const machine of [dc1, dc2]) await until(machine, 'hanse catalog services -datacenter dc2')

  await until(dc2, 'hanse acl token read -self -token-file leaked.token')
  await follow(dc1, 'ID=')
  await eventually('the other datacenter rejects the token too', async () =>
    assert.notEqual((await dc2.try('hanse acl token read -self -token-file leaked.token')).status, 0),
  )
  for (const verb of ['block', 'unblock']) {
    const [command = ''] = page.commands(`hanse intention ${verb}`)
    assert.match(await dc1.run(command.replace(' -wait -context dc1', '')), /locked: hello_client => \*/)
  }
})

test('every code block of every page was run', () => {
  for (const [file, { rest }] of pages) assert.deepEqual(rest, [], file)
})
