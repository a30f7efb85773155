/**
 * Tests how long a gateway waits for the certificate with its host names.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HostLeafWatch } from './leaf-watch.ts'
import type { WatchFactory } from './watch-factory.ts'

test('the first build waits for a slow certificate, and later builds keep the previous one', async () => {
  const slowWatch = (CertPEM: string) => ({
    get: async () => ({ CertPEM }),
    getWithTimeout: async () => undefined,
    end: () => undefined,
  })
  const watch = new HostLeafWatch({ dependencies: {}, serverQuery: slowWatch } as unknown as WatchFactory)
  const first = await watch.get('ingress', ['a.test'])
  assert.match(first?.CertPEM ?? '', /a\.test/)
  assert.equal(await watch.get('ingress', ['b.test']), first)
})
