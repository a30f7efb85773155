/**
 * Tests the choice of the source address. A proxy that binds an address that its host lacks fails every call.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { localSourceAddress, localSourceFields } from './local-source.ts'

const TIMEOUTS = { ConnectTimeoutMs: 0, RequestTimeoutMs: 0, IdleTimeoutMs: 0 }
const USUAL = {
  ...{ Address: '127.0.0.1', SocketPath: '', setting: 'auto', bound: '0.0.0.0', advertised: '10.0.0.2' },
  ...{ addresses: ['10.0.0.1', 'fd00::1', '10.0.0.2'], hasLoopbackRange: true },
}
const CASES: readonly (readonly [string, Partial<typeof USUAL>, string | undefined])[] = [
  ['on a host that has its advertised address', {}, '10.0.0.2'],
  ['behind NAT', { advertised: '203.0.113.1' }, '10.0.0.1'],
  ['with a printed bootstrap', { addresses: [] }, '127.0.0.6'],
  ['in a pod', { addresses: [], bound: '10.0.0.3' }, '10.0.0.3'],
  ['in an IPv6 pod', { addresses: ['fd00::1'], bound: 'fd00::1' }, '127.0.0.6'],
  ['for an application on ::1', { Address: '::1' }, 'fd00::1'],
  ['on a workstation', { advertised: '127.0.0.1' }, '127.0.0.6'],
  ['on a workstation without Linux', { advertised: '127.0.0.1', hasLoopbackRange: false }, undefined],
  ['if it is configured', { setting: '10.0.0.9' }, '10.0.0.9'],
  ['if the configured one cannot work', { setting: 'fd00::9' }, '10.0.0.2'],
  ['after an opt-out', { setting: 'none' }, undefined],
  ['for an application on the network', { Address: '10.0.0.7' }, undefined],
  ['for a Unix socket', { SocketPath: '/run/app' }, undefined],
]

for (const [situation, changes, expected] of CASES) {
  test(`the source address ${situation} is ${expected ?? "the kernel's choice"}`, () => {
    const { Address, SocketPath, setting, ...host } = { ...USUAL, ...changes }
    const app = {
      Address,
      SocketPath,
      FallbackAddress: '',
      SourceAddress: '',
      AdvertisedAddress: '',
      Port: 80,
      ...TIMEOUTS,
    }
    assert.equal(localSourceAddress({ ...app, ...localSourceFields(app, setting, host) }, host), expected)
  })
}
