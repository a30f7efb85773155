/**
 * Tests how `hanse k8s status` and `check` report port exceptions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BYPASS_CONDITION, ControllerSettings } from '#kubernetes'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { checkAuditMode } from './audit-status.ts'

test('an exception that gets around request rules, or may, is a warning', async () => {
  const cluster = new FakeCluster()
  cluster.objects['portexceptions.consul.hashicorp.com'] = ['False', 'True', 'Unknown'].map((status) => ({
    metadata: { name: status, namespace: 'shop' },
    spec: { service: 'web', ports: [80] },
    status: {
      conditions: [
        { type: 'Synced', status: 'True' },
        { type: BYPASS_CONDITION, status, message: 'the reason' },
      ],
    },
  }))
  const findings = await checkAuditMode(ControllerSettings.of(), cluster)
  assert.deepEqual(
    findings.map(({ level, text }) => `${level}: ${text}`),
    [
      'ok: web accepts plaintext on 80',
      'warning: the reason',
      'warning: web accepts plaintext on 80; not checked against the intentions: the reason',
    ],
  )
})
