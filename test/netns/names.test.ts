/**
 * A host that uses a Hanse server as its DNS resolver can resolve catalog names, including services and nodes whose
 * address is a host name in another domain, which a recursor resolves.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const OUTSIDE = '10.1.0.53'
const programs = new Programs()
let machine: Machine

before(async () => {
  removeLeftBehind()
  makeNetwork()
  machine = await Machine.start('names', ['10.1.0.5/24', `${OUTSIDE}/24`], programs)
  const outside = { node_name: 'outside', domain: 'example.com', bind_addr: OUTSIDE, client_addr: OUTSIDE }
  // The first recursor is unroutable from this machine, and nothing listens at the second address.
  const inside = { node_name: 'inside', recursors: ['10.2.0.53', '127.0.0.9', OUTSIDE], bind_addr: '10.1.0.5' }
  for (const [name, settings] of Object.entries({ outside, inside })) {
    await machine.write(`${name}.json`, `${JSON.stringify({ ...settings, ports: { dns: 53, grpc: -1 } })}\n`)
    await machine.start(`hanse agent -dev -config-file ${name}.json`)
  }
  await machine.write('/etc/resolv.conf', 'nameserver 127.0.0.1\n')
  await register(OUTSIDE, { Node: 'db1', Address: '10.9.9.1' })
  await register('127.0.0.1', { Node: 'ext', Address: 'db1.node.example.com', Service: { Service: 'db', Port: 5432 } })
  await register('127.0.0.1', { Node: 'web1.example.org', Address: '10.1.0.7' })
})
after(async () => {
  await programs.stop()
  removeNamespaces(['names', 'net'])
})

async function register(server: string, registration: object): Promise<void> {
  const command = `curl -sSf -X PUT http://${server}:8500/v1/catalog/register -d '${JSON.stringify(registration)}'`
  await eventually(command, async () => assert.match(await machine.run(command), /true/))
}

test('getent resolves a service and a node whose address is a host name', async () => {
  for (const name of ['db.service.consul', 'ext.node.consul']) {
    assert.match(await machine.run(`getent ahostsv4 ${name}`), /^10\.9\.9\.1 /, name)
  }
})

test('getent resolves a node by its fully qualified name, and its address by reverse lookup', async () => {
  assert.match(await machine.run('getent ahostsv4 web1.example.org.node.consul'), /^10\.1\.0\.7 /)
  assert.match(await machine.run('getent hosts 10.1.0.7'), / web1\.example\.org\.node\.dc1\.consul$/m)
})

test('a DNS query with source port 0 is dropped, and the next query is answered', async () => {
  await machine.write(
    'ask-without-port.pl',
    `use Socket;
socket(my $socket, AF_INET, SOCK_RAW, 17) or die $!;
my $question = pack('n6 (C/a)3 C n2', 1, 0x100, 1, 0, 0, 0, 'ext', 'node', 'consul', 0, 1, 1);
my $datagram = pack('n4', 0, 53, 8 + length $question, 0) . $question;
send($socket, $datagram, 0, sockaddr_in(0, inet_aton('127.0.0.1'))) or die $!;
`,
  )
  await machine.run('perl ask-without-port.pl')
  assert.match(await machine.run('getent ahostsv4 ext.node.consul'), /^10\.9\.9\.1 /)
})
