/**
 * Tests `-context` with a real server and the controller's roles.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { contextCluster } from '../../test/support/context-cluster.ts'
import { eventually } from '../../test/support/eventually.ts'
import { TestBed } from '../../test/support/federation.ts'
import { GLOBAL_MANAGEMENT, startInvitedPair } from '../../test/support/invited.ts'
import { HANSE, Programs } from '../../test/support/programs.ts'
import { COMMANDS } from './commands.ts'
import { runCommand } from './testing/run-command.ts'

/** These start a proxy, or use the network or the agent of their machine. */
const ON_THIS_MACHINE = [
  ...['connect envoy', 'connect proxy', 'connect redirect-traffic', 'connect tunnel'],
  ...['k8s agent', 'k8s dns-proxy', 'k8s pod-init', 'takeover', 'validate'],
]

test('every command that calls the API takes -context, or refuses it', async () => {
  const without: string[] = []
  for (const [name, { load }] of Object.entries(COMMANDS)) {
    const { flags, args: [least] = [0] } = (await load()).command
    if (!('http-addr' in flags)) continue
    if (!('context' in flags)) without.push(name)
    // Only the shared mechanism checks this combination.
    const given = 'context' in flags ? ['-access-role=viewer', '-use-management-token'] : []
    const { status, stderr } = await runCommand([...name.split(' '), '-context=x', ...given, ...Array(least).fill('x')])
    assert.equal(status, 1, name)
    assert.match(stderr, 'context' in flags ? /^-access-role cannot be combined with/ : /-context/, name)
  }
  assert.deepEqual(without.sort(), ON_THIS_MACHINE)
})

test('a flag that would be ignored, or that needs this machine, is refused', async () => {
  for (const [line, message] of [
    ['leave -context=x', /acts on one agent.*-server-pod/],
    ['services deregister -context=x -id=web', /acts on one agent/],
    ['logout -context=x', /needs -token or -token-file/],
    ['members -context=x -ca-file=ca.pem', /-ca-file needs -http-addr/],
    ['members -context=x -token=a -access-role=viewer', /-token cannot be combined with -access-role/],
    ['members -context=x -access-role=root', /is not viewer or operator or administrator/],
    ['members -use-management-token', /needs -context/],
    ['troubleshoot call -context=x -live web api', /^-live works with the machine that it runs on/],
    ['federation join -context=x -config-dir=d', /^-config-dir works with the machine/],
    ['connect envoy -context=x', /^This command works with the machine/],
  ] as const) {
    const { status, stderr } = await runCommand(line.split(' '))
    assert.equal(status, 1, line)
    assert.match(stderr, message, line)
  }
})

test('with a cluster', async (t) => {
  const { address, calls, folder, logins, root } = await contextCluster(t)
  /** The environment names another agent and a stronger token. */
  const hanse = async (line: string) => {
    const env = { CONSUL_HTTP_TOKEN: GLOBAL_MANAGEMENT, CONSUL_NAMESPACE: 'other' }
    const result = await runCommand(line.split(' '), { env, answers: {} })
    assert.deepEqual(result.asked, [], line)
    assert.deepEqual(await logins(), [], line)
    return result
  }
  const prints = async (line: string, status: number, text: RegExp) => {
    const result = await hanse(line)
    assert.equal(result.status, status, `${line}: ${result.both}`)
    assert.match(result.both, text, line)
  }
  await root.expect('PUT', '/v1/agent/service/register', { body: { Name: 'web', Port: 80 } })
  await eventually('web is registered', async () =>
    assert.ok('web' in Object(await root.json('GET', '/v1/catalog/services'))),
  )

  await t.test('the viewer reads, and changes nothing', async () => {
    await prints('members -context viewer', 0, /^s1 .* alive/m)
    await prints('catalog services -context viewer', 0, /^web$/m)
    await prints('traffic -context viewer -format json', 0, /"Status": "ok"/)
    await prints('connect status -context viewer', 0, /^No proxies are connected/)
    await prints('config diff -context viewer', 0, /^No differences in dc1/)
    await prints('troubleshoot call -context viewer web api', 1, /^web cannot call api/)
    assert.match((await hanse('federation status -context viewer')).stdout, /^As seen by s1 in dc1$/m)
    await prints(
      'intention create -context viewer -deny web api',
      1,
      /\nhint: the command used your viewer role in viewer/,
    )
    assert.doesNotMatch(calls(), /secret|exec/)
  })

  await t.test('the operator denies a caller and waits, but creates no token', async () => {
    await prints(
      'intention create -context operator -deny -wait -timeout 0s web api',
      2,
      /No connected proxy serves "api" in dc1/,
    )
    await prints('intention create -context operator -wait api web', 0, /Acknowledged by all affected proxies/)
    await prints('acl token create -context operator -policy-name global-management', 1, /your operator role/)
  })

  await t.test('files are those of this machine', async () => {
    const file = join(folder, 'dc1.snap')
    await prints('kv put -context administrator -release-name consul kept before', 0, /^Success/)
    await prints(`snapshot save -context administrator ${file}`, 0, /^Saved/)
    await root.expect('PUT', '/v1/kv/kept', { body: 'after' })
    const { status, both } = await runCommand(['snapshot', 'restore', '-context=administrator', file])
    assert.equal(status, 0, both)
    assert.equal((await root.expect('GET', '/v1/kv/kept?raw')).body.toString(), 'before')
    for (const { AccessorID } of await logins()) await root.expect('DELETE', `/v1/acl/token/${AccessorID}`)
  })

  await t.test('flags select the token and the route', async () => {
    await prints('acl token read -self -context root', 0, /Initial Management|Bootstrap/)
    await prints('members -context nobody', 1, /you have none of the roles/)
    await prints('connect status -context nobody -wait', 1, /you have none of the roles/)
    await prints('members -context viewer -access-role operator', 1, /you do not have the operator role/)
    await prints('members -context viewer -release other', 1, /release/)
    await prints('reload -context administrator -server-pod s2', 1, /no pod "s2"/)
    const file = join(folder, 'token')
    writeFileSync(file, GLOBAL_MANAGEMENT)
    await prints(`kv get -context nobody -token-file ${file} kept`, 0, /^before/)
    await prints('kv get -context root -token= kept', 1, /Permission denied|No key/)
    const known = calls().length
    await prints(`members -context viewer -http-addr ${address}`, 0, /^s1 /m)
    assert.doesNotMatch(calls().slice(known), /port-forward/)
  })

  await t.test('Ctrl-C logs out, and leaves no kubectl', async () => {
    const programs = new Programs()
    t.after(() => programs.stop())
    const watch = programs.start('watch', [HANSE, 'traffic', '-watch', '-format=json', '-context=viewer'], {
      group: true,
    })
    await watch.says('Datacenters')
    assert.equal((await logins()).length, 1)
    watch.interruptGroup()
    await watch.ended
    assert.deepEqual(await logins(), [])
    await eventually('kubectl has exited', () => assert.deepEqual(programs.running(), []))
  })
})

test('the primary’s roles reach an invited member', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const { dc1 } = await startInvitedPair(bed)
  const { folder, root } = await contextCluster(t, `${dc1.host}:${dc1.ports.http}`)
  const succeeds = async (line: string) => {
    const { status, both } = await runCommand(line.split(' '))
    assert.equal(status, 0, `${line}: ${both}`)
    return both
  }
  await eventually('the federation is healthy', () => succeeds('federation status -context viewer'))
  assert.match(await succeeds('intention create -context operator -wait web api'), /in dc1, .* in dc2/)
  const { Datacenters } = JSON.parse(await succeeds('traffic -context viewer -format json'))
  assert.deepEqual(
    Datacenters.map(({ Status }: { Status: string }) => Status),
    ['ok', 'ok'],
  )

  // The rotation revokes the login, and continues with the token in the file.
  const file = join(folder, 'new.token')
  await succeeds(`federation rotate -context administrator replication -compromised -new-token-file ${file}`)
  await root.expect('GET', '/v1/acl/tokens', { token: readFileSync(file, 'utf8').trim() })
  await assert.rejects(root.expect('GET', '/v1/acl/tokens'), /ACL not found/)
})
