/**
 * Tests how a live call adds its ephemeral container, with a fake kubectl.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ToolRunOptions } from '../cluster/cluster-tools.ts'
import { readReleaseSettings } from '../cluster/releases.ts'
import { FakeCluster, podIn } from '../testing/fake-cluster.ts'
import { probeFromPod } from './pod-probe.ts'

class RefusingCluster extends FakeCluster {
  refusal = ''

  override async kubectl(args: readonly string[], { input = '' }: ToolRunOptions = {}): Promise<string> {
    if (args[0] === 'patch') throw new Error(this.refusal)
    if (args[0] !== 'replace') return super.kubectl(args)
    assert.equal(args[2], '/api/v1/namespaces/shop/pods/web-1/ephemeralcontainers')
    const pod = JSON.parse(String(input))
    const ephemeralContainerStatuses = [{ name: pod.spec.ephemeralContainers.at(-1).name, state: { terminated: {} } }]
    this.pods = [{ ...pod, status: { ephemeralContainerStatuses } }]
    return ''
  }
}

test('a live call names missing rights, works with an older kubectl, and does not fill a pod', async () => {
  const cluster = new RefusingCluster()
  cluster.pods = [podIn('Running', 'shop/web-1')]
  cluster.log = JSON.stringify({ Hops: [{ State: 'works', Text: 'connected' }] })
  const settings = await readReleaseSettings(undefined, cluster)
  const call = { address: 'api:80', isListener: false, path: undefined, Protocol: 'tcp', Targets: [] }
  const probe = async () => {
    const [hop] = await probeFromPod(cluster.pods[0]!, call, settings, cluster)
    return `${hop?.State} ${hop?.Text} ${hop?.Hint}`
  }

  cluster.refusal = 'Forbidden'
  assert.match(await probe(), /^unknown .*Forbidden .*pods\/ephemeralcontainers/)
  cluster.refusal =
    'failed calling webhook "ephemeral.consul-connect-injector.consul.hashicorp.com": no endpoints available'
  assert.match(await probe(), /^unknown .*Deployment consul-controller.*why the controller is not ready$/)
  cluster.refusal = 'invalid subresource value: "ephemeralcontainers". Must be one of [status scale]'
  for (let count = 0; count < 50; count++) assert.match(await probe(), /^works connected/)
  assert.match(await probe(), /^unknown .*already has 50 probe containers/)
})
