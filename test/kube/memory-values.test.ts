/**
 * Tests the chart's warnings about memory limits that are too low.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lowMemoryLimitsIn } from '#kubernetes'
import { render } from './rendering.ts'

const limit = (memory: unknown) => ({ resources: { limits: { memory } } })
const global = { defaults: '0.6' }

/** The sections that the notes and the release's record both warn of. */
async function warned(values: object): Promise<readonly string[]> {
  const objects = await render({ global, ...values })
  const lines = lowMemoryLimitsIn(objects.find(({ metadata }) => metadata.name === 'consul-consul-release'))
  const notes = objects.find(({ kind }) => kind === 'Notes')?.data?.['text'] ?? ''
  assert.deepEqual(notes.match(/(?<=^WARNING: ).*too low.*(?=\.$)/gm) ?? [], lines)
  return lines.map((line) => line.replace(/\.resources.*/, ''))
}

/** Values that run a container for each of seven limits. */
const valuesWith = (limits: readonly unknown[]) => {
  const [server, controller, gateway, tunnel, cni, init, gatewayInit] = limits.map(limit)
  return {
    global: { ...global, federation: { enabled: true }, gatewayInitContainer: gatewayInit },
    ...{ server, controller, ingressGateways: { enabled: true } },
    meshGateway: { enabled: true, acceptTunnels: true, tunnel, ...gateway },
    connectInject: { cni: { enabled: true, ...cni }, initContainer: init },
  }
}

test('every form of a quantity is compared with the minimum', async () => {
  const low = ['0.3Gi', 134_217_727, '50Mi', '1e8', '+98303Ki', '100000000000m', '.1G']
  assert.deepEqual(await warned(valuesWith(low)), [
    ...['server', 'controller', 'meshGateway.tunnel', 'connectInject.cni', 'connectInject.initContainer'],
    'global.gatewayInitContainer',
  ])
  assert.deepEqual(await warned(valuesWith(['320Mi', 134_217_728, '50Mi', '1.1E8', '2Ei', 0, null])), [])
})

test('resources can be a string, and client agents and built-in gateways run on Node', async () => {
  const server = { resources: 'limits:\n  memory: {{ 100 }}Mi' }
  const client = { enabled: true, ...limit('100Mi') }
  const meshGateway = { enabled: true, proxy: 'BuiltIn', ...limit('64M') }
  assert.deepEqual(await warned({ server, meshGateway, client }), ['server', 'client', 'meshGateway'])
})

test('neither a default nor the limit of a container that does not run causes a warning', async () => {
  const unused = limit('50Mi')
  const values = {
    syncCatalog: { enabled: true, ...unused },
    connectInject: { ...unused, cni: unused },
    client: unused,
  }
  assert.deepEqual(await warned({ ...values, meshGateway: { enabled: true, proxy: 'BuiltIn' } }), [])
})

test('the init container of a gateway that proxies HTTP gets the memory limit of its Envoy', async () => {
  const gateways = { ingressGateways: { enabled: true }, terminatingGateways: { enabled: true } }
  const objects = await render({ meshGateway: { enabled: true }, ...gateways })
  const sources = JSON.stringify(objects.filter(({ kind }) => kind === 'Deployment')).match(
    /(?<="HANSE_ENVOY_MEMORY_LIMIT","valueFrom":\{"resourceFieldRef":\{"containerName":")[^"]+/g,
  )
  assert.deepEqual(sources?.sort(), ['ingress-gateway', 'terminating-gateway'])
})
