/**
 * Tests which ports accept plaintext in permissive mode.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { InboundPort } from '#mesh'
import { acceptsPlaintext } from './inbound-selection.ts'

test('permissive mode opens all ports of a namespaced pod, and only the default port of any other sidecar', () => {
  const opened = (Shared: boolean) => {
    const Public = { Permissive: true, Shared, Port: 20_000, LocalApp: { Port: 8080 } }
    return [8080, 9090].filter((port) => acceptsPlaintext({ service: { Public }, port } as InboundPort))
  }
  assert.deepEqual(opened(true), [8080, 9090])
  assert.deepEqual(opened(false), [8080])
})
