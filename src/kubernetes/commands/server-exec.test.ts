/**
 * Tests translating a server's error into a hint for the cluster operator.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ControllerSettings } from '../controller/settings.ts'
import { ClusterTools } from './cluster-tools.ts'
import { execInServer } from './server-exec.ts'

test('if the primary was replaced, the hint is a command for this context and namespace', async () => {
  class Refusing extends ClusterTools {
    override async kubectl(): Promise<string> {
      return 'Primary "dc1" is not the cluster that this datacenter replicates from: ACL not found'
    }
  }
  const tools = new Refusing({ context: 'second', namespace: 'mesh', signal: new AbortController().signal })
  const server = { metadata: { name: 'consul-server-0' } }
  const answer = await execInServer('hanse federation status', { settings: ControllerSettings.of(), server }, tools)
  assert.ok(typeof answer !== 'string')
  assert.match(
    answer.hint ?? '',
    /kubectl --context second --namespace mesh exec consul-server-0 --container consul -- hanse /,
  )
})
