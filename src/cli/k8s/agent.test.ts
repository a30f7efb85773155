/**
 * `hanse k8s agent` with a server that has ACLs and gossip encryption.
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { NODE_BINDING_POLICY_NAME } from '#acl'
import { findFreePorts } from '#local'
import { eventually } from '../../../test/support/eventually.ts'
import { POD_METHOD, POD_RULE, tokenReviewer } from '../../../test/support/pod-logins.ts'
import { testServers } from '../../../test/support/servers.ts'
import { runCommand } from '../testing/run-command.ts'
import { gossipKeyFollower } from './agent.ts'

const NODE = 'ip-10-0-0-1.ec2.internal'
const newKey = () => randomBytes(32).toString('base64')

test("a node's agents share an ID, replace a stale gossip key, and log out", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-k8s-agent-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const [token, encrypt] = [randomUUID(), newKey()]
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token } }
  const { client, agent } = await (await testServers(context, { bootstrap_expect: 1, encrypt, acl })).start('s1')
  const reviewer = await tokenReviewer(context)
  const put = (path: string, body: object) => client.expect('PUT', path, { body, token })
  const get = async (path: string) => JSON.parse(String((await client.expect('GET', path, { token })).body))
  await eventually('ACLs are ready', () => put('/v1/acl/auth-method', reviewer.method))
  await put('/v1/acl/binding-rule', { ...POD_RULE, BindName: NODE_BINDING_POLICY_NAME })
  const [keyFile = '', bearer = '', sink = ''] = ['key', 'bearer', 'sink'].map((name) => join(folder, name))
  const pod = { namespace: 'consul', name: 'client', uid: 'u', account: 'client' }
  writeFileSync(bearer, reviewer.issue({ ...pod, node: NODE }))
  const [port] = await findFreePorts(1)
  const server = agent.lan.member('s1')

  const runPod = async (name: string, address: string, whileRunning: () => Promise<void>) => {
    const stop = new AbortController()
    const own = `-node=${NODE} -gossip-key-file=${keyFile} -method=${POD_METHOD} -bearer-token-file=${bearer} -token-sink-file=${sink}`
    const config = `-data-dir=${join(folder, name)} -bind=${address} -node-meta=pod:${name} -retry-interval=100ms -retry-join=${server?.address}:${server?.port}`
    const words = `k8s agent ${own} -http-addr=${client.address} -- ${config} -http-port=${port} -dns-port=-1 -serf-lan-port=0`
    const running = runCommand(words.split(' '), { signal: stop.signal })
    try {
      await whileRunning()
      const registered = async () => {
        const { Node } = await get(`/v1/catalog/node/${NODE}`)
        assert.deepEqual([Node.Meta.pod, agent.lan.member(NODE)?.address], [name, address])
      }
      await eventually('the agent has registered its node', registered)
      return (await get(`/v1/catalog/node/${NODE}`)).Node.ID
    } finally {
      stop.abort()
      await running
    }
  }

  writeFileSync(keyFile, newKey())
  const id = await runPod('first', '127.0.0.1', async () => {
    const isServing = async () => assert.ok((await fetch(`http://127.0.0.1:${port}/v1/agent/self`)).status)
    await eventually('the agent serves', isServing)
    writeFileSync(keyFile, encrypt)
    const write = (Node: string) =>
      client.request('PUT', '/v1/catalog/deregister', { body: { Node }, token: readFileSync(sink, 'utf8') })
    assert.equal((await write('s1')).status, 403)
  })
  assert.deepEqual(await get(`/v1/acl/tokens?authmethod=${POD_METHOD}`), [])
  assert.equal(await runPod('second', '127.0.0.2', async () => {}), id)

  for (const node of ['', 'a" { policy = "write" } node_prefix "']) {
    const body = { AuthMethod: POD_METHOD, BearerToken: reviewer.issue({ ...pod, node }) }
    assert.equal((await client.request('POST', '/v1/acl/login', { body })).status, 403)
  }
})

test('without servers, an agent keeps a rotated gossip key until the Secret changes', async (context) => {
  const [first, second, third] = [newKey(), newKey(), newKey()]
  const agent = await (await testServers(context)).startClientAgent('c1', { encrypt: first })
  const follow = gossipKeyFollower(first)
  const keysWith = async (inSecret: string) => {
    await follow(agent, inSecret)
    return agent.lan.localKeys()
  }
  await agent.lan.localKeys([second])
  assert.deepEqual(await keysWith(first), [second])
  assert.deepEqual(await keysWith(second), [second])
  await agent.lan.localKeys([third])
  assert.deepEqual(await keysWith(second), [third])
  assert.deepEqual(await keysWith(first), [first], 'a restored Secret')
})
