/**
 * Runs `docs/get-started/machines.md` with ACLs, as `hanse init` sets them up: the server serves a call between two
 * sidecars, and invites a second datacenter.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const programs = new Programs()
let dc1: Machine
let dc3: Machine

before(async () => {
  removeLeftBehind()
  makeNetwork()
  dc1 = await Machine.start('dc1', ['198.51.100.1/24', '10.1.0.5/24'], programs)
  dc3 = await Machine.start('dc3', ['198.51.100.3/24', '10.3.0.5/24'], programs)
})
after(async () => {
  await programs.stop()
  removeNamespaces(['dc1', 'dc3', 'net'])
})

const until = (machine: Machine, command: string, wanted = /./) =>
  eventually(`${machine.name}$ ${command}`, async () => assert.match(await machine.run(command), wanted))

test('the server and its gateway start, and a request needs a token', async () => {
  const page = new Page('docs/get-started/machines.md')
  const printed = await dc1.run(page.next('sh', 'hanse init'))
  assert.equal(await dc1.run('hanse validate /etc/hanse'), 'Configuration is valid!\n')
  await dc1.start(page.next('sh', 'hanse agent'))
  const tokens = page.next('sh', 'export CONSUL_HTTP_TOKEN_FILE')
  await dc1.run(tokens)
  const [gateway = ''] = page.commands('hanse connect proxy')
  for (const command of [tokens.trimEnd().split('\n').at(-1) ?? '', gateway.replace(/ *\\\n */, ' ')])
    assert.ok(printed.includes(command.replace('198.51.100.1', 'WAN-ADDRESS')), printed)
  await dc1.start(gateway)
  await until(dc1, 'hanse catalog services', /^mesh-gateway$/m)
  assert.match((await dc1.try('CONSUL_HTTP_TOKEN_FILE= hanse kv put a b')).output, /Permission denied/)
})

test('a call between two sidecars needs an intention', async () => {
  const answer = `require('http').createServer((_, response) => response.end('this is api')).listen(9090)`
  await dc1.start(`${process.execPath} -e "${answer}"`)
  const page = new Page('docs/guides/mesh-on-machines.md')
  page.skipTo('{ "service"')
  await dc1.write('api.json', page.next('json', '{ "service"'))
  page.skipTo('{\n  "service"')
  await dc1.write('web.json', page.next('json', '{\n  "service"').replace('dc2', 'dc1'))
  for (const name of ['api', 'web']) {
    await dc1.run(`hanse services register ${name}.json`)
    await dc1.run(`hanse acl token create -service-identity ${name} | sed -n 's/^SecretID: *//p' > ${name}.token`)
    await dc1.start(`hanse connect proxy -sidecar-for ${name} -token-file ${name}.token`)
  }
  assert.match((await dc1.try('hanse intention check web api')).output, /Denied/)
  await dc1.run('hanse intention create web api')
  await until(dc1, 'curl -sS http://127.0.0.1:9191', /this is api/)
})

test('a second datacenter joins by invitation', async () => {
  const page = new Page('docs/guides/federate.md#add-a-secondary')
  await dc1.run(page.next('sh', '(umask 077 && hanse federation invite'))
  for (const file of ['dc3.invitation', '/etc/hanse/mesh-gateway.token'])
    await dc3.write(file, await dc1.run(`cat ${file}`))
  await dc3.run(page.next('sh', 'hanse federation join'))
  await dc3.write('/etc/hanse/server.json', page.next('json', '{ "data_dir"'))
  await dc3.start(page.next('sh', 'hanse agent'))
  await dc3.start(`CONSUL_HTTP_TOKEN_FILE=/etc/hanse/mesh-gateway.token ${page.next('sh', 'hanse connect proxy')}`)
  await until(dc1, 'hanse catalog services -datacenter dc3', /^mesh-gateway$/m)
})
