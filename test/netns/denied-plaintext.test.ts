/**
 * A caller's sidecar passes plaintext to the addresses that it does not know. Whatever the pod's mode, a real Envoy
 * must keep a denied pod's bytes from the application.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { POD_MANAGED_BY_META_VALUE } from '#mesh'
import { ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const [OUTSIDE, POD, DENIED] = ['10.1.0.5', '10.1.0.6', '10.1.0.7']
const [DECLARED, UNDECLARED] = [7001, 7002]
const API = 'http://127.0.0.1:8500'
/** Responds with its port, followed by `!` once it has received a request of the denied pod. */
const APPLICATION = `let mark = ''
  for (const port of [${DECLARED}, ${UNDECLARED}]) http.createServer(({ url }, response) => {
    if (url === '/${DENIED}') mark = '!'
    response.end(port + mark)
  }).listen(port)`
const programs = new Programs()
let pod: Machine
let client: Machine

const put = (path: string, body: object) => pod.run(`curl -sS --fail ${API}${path} -X PUT -d '${JSON.stringify(body)}'`)
const policy = (fields: object) => put('/v1/internal/namespace-policies', { Namespace: 'team', ...fields })
const mode = (MutualTLSMode: string) => put('/v1/config', { Kind: 'service-defaults', Name: 'team_db', MutualTLSMode })
const register = (name: string, Address: string) =>
  put('/v1/agent/service/register', {
    Kind: 'connect-proxy',
    Name: `${name}-proxy`,
    Address,
    Port: 20_000,
    Meta: { 'k8s-namespace': 'team', 'managed-by': POD_MANAGED_BY_META_VALUE, 'pod-uid': name },
    Proxy: {
      DestinationServiceName: name,
      Mode: 'transparent',
      LocalServicePort: DECLARED,
      Config: { additional_proxy_ids: [], fixed_identity: true },
    },
  })

async function responsesTo(source: string): Promise<string> {
  const urls = [DECLARED, UNDECLARED, 20_000].map((port) => `${POD}:${port}/${source}`)
  return (await client.try(`curl -s --max-time 2 --interface ${source} ${urls.join(' ')}`)).output
}

/** Waits until exactly these ports serve an outside client. The denied pod calls during the change too. */
async function expectOpen(...ports: readonly number[]): Promise<void> {
  await eventually(`ports ${ports} are open`, async () => {
    await responsesTo(DENIED)
    assert.equal(await responsesTo(OUTSIDE), ports.join(''))
  })
  assert.equal(await responsesTo(DENIED), '')
  assert.equal(await pod.run(`curl -sS 127.0.0.1:${DECLARED}`), String(DECLARED))
}

before(async () => {
  removeLeftBehind()
  makeNetwork()
  client = await Machine.start('client', [`${OUTSIDE}/24`, `${DENIED}/24`], programs)
  pod = await Machine.start('pod', [`${POD}/24`], programs)
  await pod.start('hanse agent -dev')
  await pod.start(`${process.execPath} -e "${APPLICATION}"`)
  await eventually('the CA is ready', async () =>
    assert.match(await pod.run(`curl -sS ${API}/v1/agent/connect/ca/roots`), /BEGIN CERTIFICATE/),
  )
  await put('/v1/config', { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })
  await put('/v1/config', {
    Kind: 'service-intentions',
    Name: 'team_db',
    Sources: [{ Name: 'team_job', Action: 'deny' }],
  })
  await register('team_job', DENIED)
  await register('team_db', POD)
  await pod.run('hanse connect redirect-traffic -proxy-id team_db-proxy -proxy-uid root')
  await pod.start(`hanse connect envoy -proxy-id team_db-proxy -envoy-binary ${ENVOY} -- --concurrency 1`)
  await eventually('Envoy listens', async () =>
    assert.match(await pod.run('curl -sS 127.0.0.1:19000/listeners'), /public_listener/),
  )
})

after(async () => {
  await programs.stop()
  removeNamespaces(['net', 'client', 'pod'])
})

test("no strict, permissive, audited or excepted port accepts a denied pod's plaintext", async () => {
  await expectOpen()
  await mode('permissive')
  await expectOpen(DECLARED)
  await policy({ Exceptions: [{ Service: 'team_db', Port: UNDECLARED }] })
  await expectOpen(DECLARED, UNDECLARED)
  await mode('strict')
  await expectOpen(UNDECLARED)
  await policy({ Audit: true })
  await expectOpen(DECLARED, UNDECLARED)
  await policy({})
  await expectOpen()
})

test("a block outranks an allow and audit mode, also for the blocked pod's plaintext", async () => {
  const blocks = (method: string) =>
    pod.run(`curl -sS --fail '${API}/v1/connect/intentions/blocks?source=team_job' -X ${method}`)
  await blocks('PUT')
  await put('/v1/config', {
    Kind: 'service-intentions',
    Name: 'team_db',
    Sources: [{ Name: 'team_job', Action: 'allow' }],
  })
  await policy({ Audit: true })
  await expectOpen(DECLARED, UNDECLARED)
  await blocks('DELETE')
  await eventually('the pod is admitted again', async () => assert.notEqual(await responsesTo(DENIED), ''))
})
