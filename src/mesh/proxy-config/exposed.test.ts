/**
 * Tests where a sidecar forwards the health checks that it exposes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HealthCheck, HealthCheckDefinition, Node, NodeService, ServiceConfigResponse } from '#codec'
import { exposedChecks } from './exposed.ts'

test("an exposed check reaches the application with its URL's scheme and port", () => {
  const checks = ['http://app/up', 'https://app/up', 'https://app:443/up', 'https://app:80/up'].map((HTTP) =>
    HealthCheck.of({ ExposedPort: 21_500, Definition: HealthCheckDefinition.of({ HTTP }) }),
  )
  const found = exposedChecks({
    node: Node.of(),
    proxy: NodeService.of(),
    defaults: ServiceConfigResponse.of(),
    checks,
  })
  assert.deepEqual(
    found.map(({ Protocol, LocalPathPort }) => `${Protocol} ${LocalPathPort}`),
    ['http 80', 'https 443', 'https 443', 'https 80'],
  )
})
