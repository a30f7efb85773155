/**
 * DNS and ACL tokens: cached answers are invalidated when the token is replaced, is deleted or loses permissions.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { after, before, test } from 'node:test'
import { Metrics, seededRandom, silentLogger, systemClock, systemRandom } from '#base'
import { CACHE_ADMISSION_THRESHOLD } from '#cache'
import { ACLPolicy, ACLToken, Node, NodeService } from '#codec'
import { seedAcls } from '#endpoints'
import { type TwoDatacenters, twoDatacenters } from '../testing/fixture.ts'
import { DnsResponder } from './responder.ts'
import { DEFAULT_DNS_SETTINGS } from './settings.ts'

const oracle: {
  encode(packet: object): Buffer
  decode(message: Buffer): { rcode: string; answers: { data: unknown }[] }
} = createRequire(import.meta.url)('dns-packet')

const TOKEN = 'aaaaaaaa-0000-4000-8000-00000000000a'
const WITHOUT_POLICY = 'bbbbbbbb-0000-4000-8000-00000000000b'
const POLICY = 'dddddddd-0000-4000-8000-00000000000d'

let federation: TwoDatacenters
let responder: DnsResponder
let token = TOKEN

before(async () => {
  federation = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' } })
  const { endpoints, state } = federation.dc1
  await seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: '' })
  await state.write((tx) => {
    tx.putAclToken(ACLToken.of({ AccessorID: WITHOUT_POLICY, SecretID: WITHOUT_POLICY }))
    tx.putNode(Node.of({ Node: 'n', Address: '10.0.0.1' }))
    tx.putService('n', NodeService.of({ ID: 'payroll', Service: 'payroll' }))
  })
  const base = { clock: systemClock, random: seededRandom(5), log: silentLogger, metrics: new Metrics() }
  responder = new DnsResponder({ ...base, endpoints, token: () => token }, DEFAULT_DNS_SETTINGS)
})

after(() => federation.close())

const allow = (policy: 'read' | 'deny') =>
  federation.dc1.state.write((tx) => {
    const Rules = `node_prefix "" { policy = "read" } service "payroll" { policy = "${policy}" }`
    tx.putAclPolicy(ACLPolicy.of({ ID: POLICY, Name: 'dns', Rules }))
    tx.putAclToken(ACLToken.of({ AccessorID: TOKEN, SecretID: TOKEN, Policies: [{ ID: POLICY, Name: '' }] }))
  })

/** Returns the first answer, and repeats the query until the answer is cached for the next call. */
async function ask(name: string, of = responder): Promise<string> {
  const first = await askOnce(name, of)
  for (let times = 0; times < CACHE_ADMISSION_THRESHOLD; times++) assert.equal(await askOnce(name, of), first)
  return first
}

async function askOnce(name: string, of: DnsResponder): Promise<string> {
  const question = oracle.encode({
    id: 1,
    flags: 0x100,
    questions: [{ type: name.endsWith('arpa') ? 'PTR' : 'A', name }],
  })
  const { rcode, answers } = oracle.decode((await of.respond(question, 'udp')) ?? Buffer.alloc(0))
  return `${rcode} ${answers.map(({ data }) => data).join()}`
}

for (const [name, found] of [
  ['payroll.service.consul', '10.0.0.1'],
  ['1.0.0.10.in-addr.arpa', 'n.node.dc1.consul'],
] as const) {
  test(`the cached answer for ${name} is invalidated when the token is replaced or deleted`, async () => {
    await allow('read')
    assert.equal(await ask(name), `NOERROR ${found}`)
    assert.equal(await ask(name), `NOERROR ${found}`)
    token = WITHOUT_POLICY
    assert.equal(await ask(name), 'NXDOMAIN ')
    token = TOKEN
    assert.equal(await ask(name), `NOERROR ${found}`)
    await federation.dc1.state.write((tx) => tx.deleteAclToken(TOKEN))
    assert.doesNotMatch(await ask(name), /NOERROR/)
  })
}

test('the cached answer for a service is invalidated when a policy denies it', async () => {
  await allow('read')
  assert.equal(await ask('payroll.service.consul'), 'NOERROR 10.0.0.1')
  await allow('deny')
  assert.equal(await ask('payroll.service.consul'), 'NXDOMAIN ')
})

test('a reverse lookup works when the DNS token has to be resolved by the primary', async () => {
  await allow('read')
  const { endpoints, state } = federation.dc2
  await state.write((tx) => tx.putNode(Node.of({ Node: 'far', Address: '10.2.0.1' })))
  const base = { clock: systemClock, random: seededRandom(5), log: silentLogger, metrics: new Metrics() }
  const secondary = new DnsResponder({ ...base, endpoints, token: () => TOKEN }, DEFAULT_DNS_SETTINGS)
  assert.equal(await ask('1.0.2.10.in-addr.arpa', secondary), 'NOERROR far.node.dc2.consul')
})
