/**
 * Datacenters that cannot federate because their settings do not match. Each reports the setting, the datacenters and
 * the fix, in its log and in its status.
 */
import assert from 'node:assert/strict'
import { createServer, type Server } from 'node:http'
import { after, before, describe, test } from 'node:test'
import { type Datacenter, newCa, newGossipKey } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const MANAGEMENT = 'aaaaaaaa-1111-4000-8000-00000000000a'
const bed = new TestBed()
/** Two correctly configured primaries, with and without gossip encryption. */
let encrypted: Datacenter
let plain: Datacenter
let encryptedGateway = ''
let plainGateway = ''

before(async () => {
  encryptedGateway = await bed.address()
  plainGateway = await bed.address()
  encrypted = await bed.make({ name: 'dc1', label: 'encrypted' })
  plain = await bed.make({ name: 'dc1', label: 'plain', gossipKey: undefined })
  for (const [primary, at] of [
    [encrypted, encryptedGateway],
    [plain, plainGateway],
  ] as const) {
    primary.startServer()
    primary.startGateway(at)
  }
  await eventually('both primaries have their gateways', async () => {
    await encrypted.reads('dc1')
    await plain.reads('dc1')
  })
})
after(() => bed.stop())

/** Starts the server of a secondary that `options` misconfigures. */
async function secondary(options: Parameters<TestBed['make']>[0]): Promise<Datacenter> {
  const made = await bed.make({ primaryGateways: [encryptedGateway], ...options })
  made.startServer()
  await made.ready()
  return made
}

interface Expected {
  readonly code: string
  readonly message: RegExp
  readonly hint: RegExp
  /** The log level: ERROR, unless the problem may be transient. */
  readonly level?: 'INFO' | 'ERROR'
}

/** Waits until a server reports the problem in its status and in its log. */
async function names(at: Datacenter, { code, message, hint, level = 'ERROR' }: Expected): Promise<void> {
  await eventually(`the status of ${at.node} reports ${code}`, async () => {
    const problems = await at.problems()
    const found = problems.find((problem) => problem.Code === code)
    assert.ok(found, JSON.stringify(problems))
    assert.match(found.Message, message)
    assert.match(found.Hint, hint)
  })
  await at.server?.says(new RegExp(`\\[${level}\\].*code=${code}`))
}

test('both sides report a gossip key that only the primary has', async () => {
  const dc2 = await secondary({ name: 'dc2', label: 'keyless', gossipKey: undefined })
  await names(dc2, {
    code: 'GOSSIP_KEY_MISSING_HERE',
    message:
      /^Gossip encryption key \(setting "encrypt"\): datacenter "dc1".* has a key, but datacenter "dc2" has none$/,
    hint: /set "encrypt" in datacenter "dc2" to the primary's key/,
  })
  await names(encrypted, {
    code: 'GOSSIP_KEY_MISSING_THERE',
    message: /^Gossip encryption key \(setting "encrypt"\): datacenter "dc1" has a key, but .* has none$/,
    hint: /to the same key, and restart its servers/,
  })
})

test('both sides report a gossip key that only the secondary has', async () => {
  const dc2 = await secondary({ name: 'dc2', label: 'keyed', primaryGateways: [plainGateway] })
  await names(dc2, {
    code: 'GOSSIP_KEY_MISSING_THERE',
    message: /datacenter "dc2" has a key, but datacenter "dc1".* has none$/,
    hint: /set "encrypt" in datacenter "dc1".* to the same key/,
  })
  await names(plain, {
    code: 'GOSSIP_KEY_MISSING_HERE',
    message: /has a key, but datacenter "dc1" has none$/,
    hint: /set "encrypt" in datacenter "dc1"/,
  })
})

test('both sides report different gossip keys, without printing them', async () => {
  const gossipKey = newGossipKey()
  const dc3 = await secondary({ name: 'dc3', label: 'other-key', gossipKey })
  await names(dc3, {
    code: 'GOSSIP_KEY_DIFFERS',
    message:
      /^Gossip encryption key \(setting "encrypt"\): datacenter "dc3" and datacenter "dc1".* have different keys$/,
    hint: /gossipEncryptionKey in the federation secret/,
  })
  await names(encrypted, {
    code: 'GOSSIP_KEY_DIFFERS',
    message: /datacenter "dc1" and .* have different keys$/,
    hint: /gossipEncryptionKey in the federation secret/,
  })
  for (const each of [dc3, encrypted]) {
    const text = JSON.stringify(await each.status()) + each.server?.output
    assert.ok(!text.includes(gossipKey) && !text.includes(bed.gossipKey), 'a key is shown')
  }
})

test('two datacenters with the same name both report the conflict', async () => {
  const one = await secondary({ name: 'dc2', label: 'first-dc2', node: 'server-a' })
  one.startGateway(await bed.address())
  await eventually('the primary can query the first datacenter', () => encrypted.reads('dc2'))
  const two = await secondary({ name: 'dc2', label: 'second-dc2', node: 'server-b' })
  const expected = {
    code: 'DATACENTER_NAME_TAKEN',
    message: /^Datacenter name \(setting "datacenter"\): two datacenters are named "dc2"/,
    hint: /give each datacenter in the federation a unique name/,
  }
  await names(one, expected)
  await names(two, expected)
})

test('two datacenters with the same name and the same node name are reported', async () => {
  const one = await secondary({ name: 'dc4', label: 'first-dc4' })
  one.startGateway(await bed.address())
  await eventually('the primary can query the first datacenter', () => encrypted.reads('dc4'))
  const two = await secondary({ name: 'dc4', label: 'second-dc4' })
  await eventually('one of the servers reports the conflict', async () => {
    const codes = await Promise.all(
      [one, two, encrypted].map(async (each) => (await each.problems()).map((p) => p.Code)),
    )
    assert.ok(codes.flat().includes('DATACENTER_NAME_TAKEN'), JSON.stringify(codes))
  })
})

async function webServer(): Promise<{ server: Server; address: string }> {
  const server = createServer((_request, response) => response.end('no gateway\n'))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const at = server.address()
  assert.ok(typeof at === 'object' && at !== null)
  return { server, address: `127.0.0.1:${at.port}` }
}

test('the primary reports a secondary without a mesh gateway', async () => {
  const dc9 = await secondary({ name: 'dc9', label: 'gatewayless' })
  await eventually('the primary sees the secondary in the WAN pool', async () => {
    assert.ok((await encrypted.wanMembers()).has(`${dc9.node}.dc9`))
  })
  // The primary's gateway has no route to a datacenter without a gateway.
  await names(encrypted, {
    code: 'DATACENTER_SILENT',
    message: /^The mesh gateways and servers of datacenter "dc9" do not respond through the local mesh gateway at "127/,
    hint: /check that a mesh gateway and a server are running in "dc9"/,
    level: 'INFO',
  })
})

test('both sides report ACLs that are enabled on only one side', async () => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
  const dc10 = await secondary({ name: 'dc10', label: 'guarded', token: MANAGEMENT, settings: { acl } })
  await names(encrypted, {
    code: 'ACL_MISSING_HERE',
    message: /^ACLs \(setting "acl.enabled"\): enabled in datacenter "dc10" but not in datacenter "dc1", so /,
    hint: /set "acl.enabled" in datacenter "dc1", or disable ACLs in every datacenter\. .*"acl.tokens.replication"/,
  })
  await dc10.server?.says(/\[ERROR\].*code=ACL_MISSING_THERE/)
})

// Each test waits until its problem has lasted long enough to be logged, so they run concurrently.
describe('a broken path to the primary', { concurrency: true }, () => {
  test('a different CA is reported, and reads fail with a specific error', async () => {
    const dc5 = await secondary({ name: 'dc5', label: 'other-ca', ca: newCa() })
    await names(dc5, {
      code: 'CA_DIFFERS',
      message:
        /^Certificate authority \(setting "ca_file"\): datacenter "dc5" and datacenter "dc1" do not trust the same CA: /,
      hint: /from the primary's CA \(caCert and caKey in the federation secret\)/,
    })
    assert.match(await dc5.readError('dc1'), /Remote DC has no server currently reachable: primary datacenter "dc1"/)
  })

  test('unreachable primary_gateways are reported, and reads fail with a specific error', async () => {
    const closed = await bed.address()
    const dc6 = await secondary({ name: 'dc6', label: 'closed', primaryGateways: [closed] })
    await names(dc6, {
      code: 'GATEWAY_UNREACHABLE',
      message: new RegExp(`^Mesh gateway on the path to datacenter "dc1": .*"${closed}".*connection refused$`),
      hint: /check that the mesh gateways of "dc1" are running, and that "primary_gateways" in datacenter "dc6" has their/,
    })
    const text = await dc6.readError('dc1')
    assert.match(text, new RegExp(`mesh gateways tried: ${closed}, never reached \\(.*connection refused\\)$`))
  })

  test('primary_gateways that are not mesh gateways are reported', async () => {
    const web = await webServer()
    try {
      const dc7 = await secondary({ name: 'dc7', label: 'web', primaryGateways: [web.address] })
      await names(dc7, {
        code: 'GATEWAY_WRONG',
        message: new RegExp(`^Mesh gateway on the path to datacenter "dc1": .*"${web.address}"`),
        hint: /Possible causes: the address is not a mesh gateway/,
      })
    } finally {
      web.server.close()
    }
  })

  test("primary_gateways that point to the secondary's own gateway are reported", async () => {
    const own = await bed.address()
    const dc8 = await secondary({ name: 'dc8', label: 'own', primaryGateways: [own] })
    dc8.startGateway(own)
    await names(dc8, {
      code: 'GATEWAY_WRONG',
      message: new RegExp(`^Mesh gateway on the path to datacenter "dc1": .*"${own}"`),
      hint: /"primary_gateways" in datacenter "dc8" has their addresses/,
    })
    const answer = await bed.programs.hanse(['federation', 'status', '-http-addr', dc8.client.address])
    assert.match(answer.output, /GATEWAY_WRONG/)
    assert.match(answer.output, /primary_gateways/)
  })
})
