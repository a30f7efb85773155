/**
 * `hanse federation rotate local-ca` with client agents, whose CA files do not change.
 */
import assert from 'node:assert/strict'
import { randomUUID, X509Certificate } from 'node:crypto'
import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'

test('client agents follow rotations of the local CA, and the command names those that cannot', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const token = randomUUID()
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token } }
  const server = await bed.make({ name: 'dc1', token, settings: { acl, auto_encrypt: { allow_tls: true } } })
  writeFileSync(join(bed.root, 'dc1', 'ca-key.pem'), bed.ca.keyPem, { mode: 0o600 })
  const makeAgent = (node: string, hasOwnCertificate = false) => {
    const settings = {
      ...{ server: false, bootstrap_expect: undefined, primary_datacenter: undefined, connect: undefined },
      retry_join: [`127.0.0.1:${server.ports.serf_lan}`],
      acl: { ...acl, tokens: { agent: token } },
      leave_on_terminate: hasOwnCertificate,
      ...(!hasOwnCertificate && {
        tls: { internal_rpc: { ca_file: join(bed.root, node, 'ca.pem'), verify_server_hostname: true } },
        auto_encrypt: { tls: true },
      }),
    }
    return bed.make({ name: 'dc1', token, node, label: node, settings })
  }
  const [web, db, manual] = [await makeAgent('web'), await makeAgent('db'), await makeAgent('manual', true)]
  const write = ({ client }: Datacenter) => client.expect('PUT', '/v1/kv/key', { body: 'value' })
  const start = (agent: Datacenter) => {
    agent.startServer()
    return eventually(`${agent.node} writes`, () => write(agent))
  }
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${server.ports.http}`, CONSUL_HTTP_TOKEN: token }
  const words = ['federation', 'rotate', 'local-ca']
  const newCaFile = join(bed.root, 'dc1', 'data', 'local-ca', 'ca.pem')
  const savedFile = ({ node }: Datacenter) => join(bed.root, node, 'data', 'local-ca', 'successor.json')
  const assertFollowed = (agent: Datacenter) => {
    const [saved, wanted] = [JSON.parse(readFileSync(savedFile(agent), 'utf8')).ca, readFileSync(newCaFile)]
    assert.equal(new X509Certificate(saved).fingerprint256, new X509Certificate(wanted).fingerprint256)
  }
  await start(server)
  await Promise.all([web, db, manual].map(start))

  await t.test('the banner names no primary that the agent has only assumed', () => {
    assert.match(server.server?.output ?? '', /Datacenter: 'dc1' \(primary: 'dc1'\)\n/)
    assert.match(web.server?.output ?? '', /Datacenter: 'dc1'\n/)
  })

  await t.test('an agent with a certificate from the old CA prevents the rotation', async () => {
    await eventually('the command refuses', async () => {
      const { code, output } = await bed.programs.hanse([...words, '-dry-run'], env)
      assert.match(output, /Prevented:.*client agent "manual" \(has a cert_file instead of auto_encrypt\)/s)
      assert.equal(code, 1)
    })
    await manual.server?.stop()
    await eventually('the command agrees', async () =>
      assert.equal((await bed.programs.hanse([...words, '-dry-run'], env)).code, 0),
    )
  })

  await t.test('the rotation fails no call, and waits for an agent that is down', async () => {
    await db.server?.stop('SIGKILL')
    const command = bed.programs.start('rotate', [HANSE, ...words], { env })
    const failures: unknown[] = []
    await eventually('the command names the agent', async () => {
      await write(web).catch((error) => failures.push(error))
      assert.match(command.output, /waits for client agent "db" \(is down/)
    })
    assert.deepEqual([failures, command.running], [[], true])
    await start(db)
    await eventually('the rotation ends', () => assert.match(command.output, /The rotation is complete/))
    for (const agent of [web, db]) assertFollowed(agent)
  })

  await t.test('`force-leave` ends the wait for an agent, which catches up after two rotations', async () => {
    await db.server?.stop('SIGKILL')
    const command = bed.programs.start('rotate without db', [HANSE, ...words], { env })
    await eventually('the command names the agent', () => assert.match(command.output, /"db" \(is down/))
    assert.equal((await bed.programs.hanse(['force-leave', 'db'], env)).code, 0)
    await eventually('the rotation ends', () => assert.match(command.output, /The rotation is complete/))
    assert.equal((await bed.programs.hanse(words, env)).code, 0)
    await start(db)
    await eventually('db follows', () => assertFollowed(db))
  })

  await t.test('after another rotation, agents restart with the first CA, with or without their data', async () => {
    const { code, output } = await bed.programs.hanse([...words, '-compromised'], env)
    assert.equal(code, 0, output)
    assert.match(output, /replace the ca_file of every client agent/)
    for (const agent of [web, db]) assertFollowed(agent)
    await Promise.all([web, db].map((agent) => agent.server?.stop('SIGKILL')))
    for (const name of ['local-ca', 'auto-encrypt.json'])
      rmSync(join(bed.root, 'db', 'data', name), { recursive: true })
    await Promise.all([web, db].map(start))
    await eventually('db learns the CA again', () => assertFollowed(db))
  })

  await t.test('an agent forgets the successor once its file has the new CA, as a mounted Secret does', async () => {
    copyFileSync(newCaFile, join(bed.root, 'db', 'ca.pem'))
    await db.client.expect('PUT', '/v1/agent/reload')
    await eventually('the file is gone', () => assert.ok(!existsSync(savedFile(db))))
    await write(db)
  })

  await t.test('an agent rejects a server with a certificate from the retired CA', async () => {
    await server.server?.stop('SIGKILL')
    rmSync(join(bed.root, 'dc1', 'data'), { recursive: true })
    server.reconfigure({ retry_join: [`127.0.0.1:${web.ports.serf_lan}`], node_name: 'impostor' })
    await start(server)
    await eventually('the agent rejects it', () => assert.rejects(write(web), /certificate.*(CA|authority)/))
  })
})
