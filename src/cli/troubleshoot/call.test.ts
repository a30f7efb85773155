/**
 * Tests `hanse troubleshoot call` end to end on a real server: breaks each hop of a call in turn, and runs the
 * suggested command verbatim.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { findFreePorts } from '#local'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'
import { runSidecar, terminalOf } from './testing/mesh-fixture.ts'

const TITLES = /^(.*)\n(?: {2}(?!\$)(.*)\n)?(?: {2}\$ hanse (.*)\n)?/

test('the first line names the broken hop of a call, followed by the command that fixes it', async (context) => {
  const server = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const run = terminalOf(server)
  const folder = mkdtempSync(join(tmpdir(), 'hanse-call-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const [webPort, apiPort, bindPort] = await findFreePorts(3)

  const register = async (service: object) => {
    const file = join(folder, 'service.json')
    writeFileSync(file, JSON.stringify({ service }))
    const { status, both } = await run(`services register ${file}`)
    assert.equal(status, 0, both)
  }
  /**
   * Waits until the first line matches.
   *
   * @returns the suggested command below it
   */
  const says = async (
    wanted: string | RegExp,
    status: number,
    words = 'troubleshoot call web api',
  ): Promise<string> => {
    let command = ''
    await eventually(`the first line is ${wanted}`, async () => {
      const ran = await run(words)
      const [, first = '', , remedy = ''] = TITLES.exec(ran.stdout) ?? []
      if (typeof wanted === 'string') assert.equal(first, wanted, ran.both)
      else assert.match(first, wanted, ran.both)
      assert.equal(ran.status, status, ran.both)
      command = remedy
    })
    return command
  }
  const applyFix = async (command: string) => {
    const { status, both } = await run(command)
    assert.equal(status, 0, `${command}: ${both}`)
  }

  assert.equal(await says('web cannot call api: web is not registered in dc1', 1), 'services register web.json')

  const web = { name: 'web', port: 80 }
  await register(web)
  await says('web cannot call api: web has no sidecar in dc1: it is not in the mesh', 1)

  await register({ ...web, connect: { sidecar_service: { port: webPort } } })
  const start = await says(
    'web cannot call api: no proxy is running for the sidecar "web-sidecar-proxy" of web on node s1',
    1,
  )
  assert.equal(start, 'connect proxy -sidecar-for web')

  runSidecar(context, server, 'web-sidecar-proxy')
  await says('web cannot call api: the sidecar of web has no upstream api', 1)

  const upstreams = [{ destination_name: 'api', local_bind_port: bindPort }]
  await register({ ...web, connect: { sidecar_service: { port: webPort, proxy: { upstreams } } } })
  await says('web cannot call api: api is not registered in dc1', 1)

  await register({ name: 'api', port: 81, connect: { sidecar_service: { port: apiPort } } })
  assert.equal(
    await says(
      /^web cannot call api: the only instance of api in dc1 is not healthy: check "Connect Sidecar Listening"/,
      1,
    ),
    'connect proxy -sidecar-for api',
  )

  runSidecar(context, server, 'api-sidecar-proxy')
  await says('web can call api', 0)

  await applyFix('intention create -deny * api')
  await applyFix(await says('web cannot call api: the intention from "*" to "api" denies it', 1))
  await says('web can call api', 0)

  await applyFix('intention create -replace -deny web api')
  await applyFix(await says('web cannot call api: the intention from "web" to "api" denies it', 1))
  await says('web can call api', 0)

  await applyFix('intention create -source-datacenter=dc1 -deny web api')
  await applyFix(await says('web cannot call api: the intention from "web" in "dc1" to "api" denies it', 1))
  await says('web can call api', 0)

  await applyFix('maint -enable -service api')
  await applyFix(
    await says('web cannot call api: the only instance of api in dc1 is not healthy: "api" is in maintenance', 1),
  )
  await says('web can call api', 0)

  const entry = async (text: object) => {
    const file = join(folder, 'entry.json')
    writeFileSync(file, JSON.stringify(text))
    await applyFix(`config write ${file}`)
  }
  await entry({
    Kind: 'service-resolver',
    Name: 'api',
    DefaultSubset: 'v2',
    Subsets: { v2: { Filter: 'Service.Meta.version == 2' } },
  })
  const subset = 'web cannot call api: no instance of api in dc1 matches subset "v2" (Service.Meta.version == 2)'
  assert.equal(await says(subset, 1), 'config read -kind service-resolver -name api')
  await applyFix('config delete -kind service-resolver -name api')
  await applyFix(`config write -local ${join(folder, 'entry.json')}`)
  assert.equal(await says(subset, 1), 'config read -local -datacenter dc1 -kind service-resolver -name api')
  await applyFix('config delete -local -kind service-resolver -name api')

  await entry({ Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
  const Permissions = [
    { Action: 'allow', HTTP: { PathPrefix: '/public' } },
    { Action: 'deny', HTTP: { PathPrefix: '/' } },
  ]
  await entry({
    Kind: 'service-intentions',
    Name: 'api',
    Sources: [
      { Name: 'web', Permissions },
      { Name: '*', Action: 'deny' },
    ],
  })
  await says('web cannot call api: the intention from "web" to "api" does not allow GET /', 1)
  await says('web can call api', 0, 'troubleshoot call web api -path /public/a')

  await says(
    /^web cannot call api: the upstream api of web resolves to dc1, not to dc9/,
    1,
    'troubleshoot call web api -datacenter dc9',
  )
  const { status, stdout } = await run('troubleshoot call web api -path /public -format=json')
  assert.deepEqual([status, JSON.parse(stdout).Verdict], [0, 'works'])
})

test('a transparent sidecar on a machine needs an intention to call its own service', async (context) => {
  const server = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const run = terminalOf(server)
  const body = { Name: 'db', Port: 80, Connect: { SidecarService: { Proxy: { Mode: 'transparent' } } } }
  await server.client.expect('PUT', '/v1/agent/service/register', { body })
  const traced = async () => (await run('troubleshoot call db db')).stdout
  await eventually('the route is missing', async () =>
    /no route to itself.*\n.*create -allow db db/.test(await traced()),
  )
  await run('intention create -allow db db')
  assert.doesNotMatch(await traced(), /no route to itself/)
})
