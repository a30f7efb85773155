/**
 * Tests Secret ownership: uninstalling deletes only the Secrets that the release created.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../api/kube-api.ts'
import { ControllerSettings } from '../settings.ts'
import { isLegacyGeneratedSecret, isManagedByRelease, releaseFieldManager } from './secret-ownership.ts'

const secret = (name: string, manager: string, metadata: Partial<KubeObject['metadata']> = {}): KubeObject => ({
  metadata: { name, labels: { 'managed-by': 'consul-k8s' }, managedFields: [{ manager }], ...metadata },
})
const applied = { annotations: { 'kubectl.kubernetes.io/last-applied-configuration': '{}' } }
const none = { secretName: '', secretKey: '' }
const noNames = { dnsNames: [], ipAddresses: [] }

const PRIMARY = ControllerSettings.of({
  name: 'consul',
  release: 'consul',
  datacenter: 'dc1',
  tls: { enabled: true, caCert: none, caKey: none, ...noNames },
  gossip: { autoGenerate: true, key: none },
  federation: { createSecret: true, k8sAuthMethodHost: '' },
})
const inSecret = (secretKey: string) => ({ secretName: 'consul-federation', secretKey })
const SECONDARY = ControllerSettings.of({
  ...PRIMARY,
  datacenter: 'dc2',
  primaryDatacenter: 'dc1',
  tls: { enabled: true, caCert: inSecret('caCert'), caKey: inSecret('caKey'), ...noNames },
  gossip: { autoGenerate: false, key: inSecret('gossipEncryptionKey') },
  federation: { createSecret: false, k8sAuthMethodHost: '' },
})

test('isManagedByRelease() matches Secrets that the release wrote, but not copies of them', () => {
  const made = secret('consul-ca-key', releaseFieldManager('consul'))
  assert.equal(isManagedByRelease('consul', made), true)
  assert.equal(isManagedByRelease('other', made), false)
  assert.equal(isManagedByRelease('consul', secret('consul-ca-key', 'kubectl-create')), false)
  assert.equal(isManagedByRelease('consul', secret('consul-federation', releaseFieldManager('consul'), applied)), false)
})

test("isLegacyGeneratedSecret() matches an earlier version's Secrets by the names from its settings", () => {
  const isMade = (settings: ControllerSettings, name: string, manager = 'unknown', metadata = {}) =>
    isLegacyGeneratedSecret(settings, secret(name, manager, metadata))
  for (const name of ['consul-ca-key', 'consul-server-cert', 'consul-gossip-encryption-key', 'consul-federation']) {
    assert.equal(isMade(PRIMARY, name), true, name)
  }
  assert.equal(isMade(PRIMARY, 'hashicorp-ca-key'), false)
  assert.equal(isMade(PRIMARY, 'consul-bootstrap-acl-token', 'consul-k8s-control-plane'), false)
  assert.equal(isMade(PRIMARY, 'consul-federation', 'kubectl-client-side-apply', applied), false)
  assert.equal(isMade(SECONDARY, 'consul-federation'), false)
  assert.equal(isMade(SECONDARY, 'consul-server-cert'), true)
})
