/**
 * Which targets can pass on their application's refusal mark.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CheckServiceNode, CompiledDiscoveryChain, DiscoveryTarget } from '#codec'
import { forwardsMarks } from './forwarded-marks.ts'
import type { UpstreamChain } from './upstream-chain.ts'

const HTTP = CompiledDiscoveryChain.of({ Protocol: 'http' })
const OVER_TCP: UpstreamChain = { ...HTTP, IsOverTcp: true }
const MAIN = DiscoveryTarget.of({ Name: 'api', SNI: 'api' })
const UNKNOWN = { instances: [], remote: undefined, imported: undefined }

const of = (...services: object[]) => ({
  ...UNKNOWN,
  instances: services.map((Service) => CheckServiceNode.fromJson({ Service }, '', { unknownKeys: 'refuse' })),
})
const sidecar = (protocol?: string) => ({ Kind: 'connect-proxy', Proxy: { Config: protocol ? { protocol } : {} } })

test('one native instance is enough to forward marks, which only an L7 caller minds', () => {
  const mixed = of(sidecar(), { Connect: { Native: true } })
  assert.equal(forwardsMarks(MAIN, HTTP, of(sidecar())), false)
  assert.equal(forwardsMarks(MAIN, HTTP, mixed), true)
  assert.equal(forwardsMarks(MAIN, { ...HTTP, Protocol: 'tcp' }, mixed), false)
})

test("a TCP port forwards marks, and a registration's protocol decides only for the main port", () => {
  assert.equal(forwardsMarks(MAIN, OVER_TCP, UNKNOWN), true)
  assert.equal(forwardsMarks(MAIN, OVER_TCP, of(sidecar('http'))), false)
  assert.equal(forwardsMarks(MAIN, HTTP, of(sidecar('tcp'))), true)
  const named = { ...MAIN, SNI: 'admin.port.api' }
  assert.equal(forwardsMarks(named, OVER_TCP, of(sidecar('http'))), true)
  assert.equal(forwardsMarks(named, HTTP, of(sidecar('tcp'))), false)
})

test("Consul's datacenters forward marks, and Hanse's do not, even if their gateways choose the instance", () => {
  const remote = { pathId: '', isRoutable: false, instances: undefined }
  assert.equal(forwardsMarks(MAIN, HTTP, { ...UNKNOWN, remote }), false)
  assert.equal(forwardsMarks(MAIN, HTTP, { ...UNKNOWN, remote: { ...remote, runsConsul: true } }), true)
})
