/**
 * Tests injection, catalog sync and the chart against the newest kube-apiserver, whose version is in
 * newest-api-server/go.mod.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { checkUninjectedPods, dryRunPod } from '../../src/k8s-commands/testing/commands-fixture.ts'
import { KNOWN_HANDLER_FIELDS } from '../../src/kubernetes/testing/admission-fixture.ts'
import { startCatalogSync } from '../../src/kubernetes/testing/catalog-sync-fixture.ts'
import { eventually } from '../support/eventually.ts'
import { testServers } from '../support/servers.ts'
import { APP, testInjectedResources } from './injected-resources.ts'
import { create, createNamespace, LABELED, object, quota, startInjector, tools, toolsIn } from './injector.ts'
import { render } from './rendering.ts'

const program = process.env['HANSE_NEWEST_API_SERVER']
assert.ok(program, 'this test needs the newest kube-apiserver: run it with "npm run test:kube", which builds it')
const goModule = readFileSync(new URL('newest-api-server/go.mod', import.meta.url), 'utf8')
const [, VERSION = ''] = /k8s\.io\/kubernetes v(\S+)/.exec(goModule) ?? []
const ALPHA_FEATURES = '--feature-gates=NetworkIsolatedPods=true,DynamicContainers=true'
const { settings, server, caPem } = await startInjector(VERSION, `${program} ${ALPHA_FEATURES}`)

testInjectedResources(settings)

async function admitted(namespace: string, spec: object) {
  const result = await dryRunPod({ metadata: { name: 'db', namespace }, spec: { containers: [APP], ...spec } }, tools)
  assert.ok(result.is === 'admitted', JSON.stringify(result))
  return result.pod
}

test('a pod whose spec.resources omit CPU fits a quota, and stays Guaranteed', async () => {
  await createNamespace('partial', LABELED, quota())
  const { spec, status } = await admitted('partial', {
    resources: { requests: { memory: '512Mi' }, limits: { memory: '512Mi' } },
  })
  assert.deepEqual(spec.resources?.limits, { cpu: '400m', memory: '512Mi' })
  assert.match(JSON.stringify(status), /Guaranteed/)
})

test('probes with HTTP/2 or TLS, restart rules and a stop signal are admitted with a sidecar', async () => {
  await createNamespace('fields', LABELED)
  const container = {
    ...APP,
    livenessProbe: { httpGet: { port: 8080, protocol: 'HTTP2' } },
    readinessProbe: { grpc: { port: 9090, mode: 'TLS' } },
    lifecycle: { stopSignal: 'SIGQUIT' },
    restartPolicy: 'Never',
    restartPolicyRules: [{ action: 'RestartAllContainers', exitCodes: { operator: 'In', values: [42] } }],
  }
  const { spec } = await admitted('fields', { os: { name: 'linux' }, containers: [container] })
  assert.partialDeepStrictEqual(spec.containers[0], {
    ...container,
    livenessProbe: { httpGet: { port: 20_300, protocol: 'HTTP1' } },
    readinessProbe: { grpc: { port: 20_400, mode: 'Plaintext' } },
  })
})

test('the injector knows every field and value of probes and hooks', async () => {
  type Schema = {
    readonly properties?: Record<string, Schema>
    readonly allOf?: { $ref: string }[]
    readonly enum?: string[]
  }
  const { schemas } = JSON.parse(await tools.kubectl(['get', '--raw', '/openapi/v3/api/v1'])).components
  const fieldsOf = ({ allOf, properties, enum: values }: Schema): unknown => {
    if (allOf) return fieldsOf(schemas[allOf[0]?.$ref.split('/').at(-1) ?? ''])
    if (!properties) return values ?? true
    return Object.fromEntries(Object.entries(properties).map(([name, schema]) => [name, fieldsOf(schema)]))
  }
  const served = ['Probe', 'LifecycleHandler'].map((name) => fieldsOf(schemas[`io.k8s.api.core.v1.${name}`]))
  assert.deepEqual(KNOWN_HANDLER_FIELDS, Object.assign({}, ...served))
})

test('an isolated pod is admitted without a sidecar, and is not reported as lacking one', async () => {
  await createNamespace('isolated', LABELED)
  await create('isolated', object('Pod', { containers: [APP], podNetwork: 'Isolated' }))
  assert.doesNotMatch(JSON.stringify(await toolsIn('isolated').get(['pods'])), /envoy/)
  assert.deepEqual(await checkUninjectedPods(settings, tools), [])
})

test("a container that is added to a running pod may not have Envoy's user", async () => {
  await createNamespace('dynamic', LABELED)
  await create('dynamic', object('Pod', { containers: [APP] }, 'db'))
  const pod = JSON.parse(await toolsIn('dynamic').kubectl(['get', 'pod', 'db', '--output=json']))
  pod.spec.containers.push({ ...APP, name: 'added', securityContext: { runAsUser: 5995 } })
  const update = ['replace', '--raw', '/api/v1/namespaces/dynamic/pods/db/dynamic', '--filename=-']
  await assert.rejects(tools.kubectl(update, { input: JSON.stringify(pod) }), /denied the request.*"added"/)
})

test('catalog sync creates a Service whose name begins with a digit', async (context) => {
  const objects = await render({ global: { name: 'consul' }, syncCatalog: { enabled: true } })
  await create(
    'mesh',
    ...objects.filter(({ kind, metadata }) => kind === 'Role' && metadata.name === 'consul-catalog-sync'),
  )
  await tools.kubectl(['create', 'serviceaccount', 'sync'])
  await tools.kubectl([
    'create',
    'clusterrolebinding',
    'sync',
    '--clusterrole=cluster-admin',
    '--serviceaccount=mesh:sync',
  ])
  const { agent, client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const body = { Node: 'vm', Address: '10.9.0.1', Service: { Service: '3scale' } }
  await client.expect('PUT', '/v1/catalog/register', { body })
  const kube = { server, caPem, token: (await tools.kubectl(['create', 'token', 'sync'])).trim() }
  startCatalogSync({ kube, servers: { address: agent.ports.http[0] ?? '' } }, context.signal)
  await eventually('the Service exists', () => tools.kubectl(['get', 'service', '3scale']), {
    timeoutMs: 40_000,
    pollMs: 500,
  })
})

test("the chart's objects are valid, and cause no warning", async () => {
  const on = { enabled: true }
  const values = {
    global: { name: 'fresh', defaults: '0.6', peering: on },
    connectInject: { cni: on },
    ...Object.fromEntries(
      ['meshGateway', 'ingressGateways', 'terminatingGateways', 'syncCatalog'].map((name) => [name, on]),
    ),
  }
  const items = (await render(values, [`--kube-version=${VERSION}`])).filter(({ kind }) => kind !== 'Notes')
  assert.ok(items.some(({ kind }) => kind === 'CustomResourceDefinition'))
  const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
  await tools.kubectl(['create', '--dry-run=server', '--warnings-as-errors', '--filename=-'], { input })
})
