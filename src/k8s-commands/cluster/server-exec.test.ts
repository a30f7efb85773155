/**
 * Tests running kubectl, and translating a server's error into a hint for the cluster operator.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ControllerSettings } from '#kubernetes'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { ClusterTools } from './cluster-tools.ts'
import { execInServerPod } from './server-exec.ts'
import { runHanseInServerPod } from './server-shell.ts'

test('a server of 0.3 runs a command without its optional flag, and needs an upgrade for any other', async () => {
  class Earlier extends FakeCluster {
    override async kubectl(args: readonly string[]): Promise<string> {
      const flag = /-omit-upstreams|-wait/.exec(args.at(-1) ?? '')?.[0]
      return flag ? `Unknown flag "${flag}"\n` : super.kubectl(args)
    }
  }
  const run = (...more: string[]) =>
    runHanseInServerPod(['connect', 'status', '-omit-upstreams', ...more], undefined, new Earlier(), '-omit-upstreams')
  assert.equal(JSON.stringify(await run()), '{"Proxies":[]}')
  await assert.rejects(run('-wait'), {
    message: /earlier release, which does not have -wait/,
    hint: 'upgrade the servers',
  })
})

test('if the primary was replaced, the hint is a command for this context and namespace', async () => {
  class Refusing extends ClusterTools {
    override async kubectl(): Promise<string> {
      return 'Primary "dc1" is not the cluster that this datacenter replicates from: ACL not found'
    }
  }
  const tools = new Refusing({ context: 'second', namespace: 'mesh', signal: new AbortController().signal })
  const server = { metadata: { name: 'consul-server-0' } }
  const answer = await execInServerPod('hanse federation status', { settings: ControllerSettings.of(), server }, tools)
  assert.ok(typeof answer !== 'string')
  assert.match(
    answer.hint ?? '',
    /kubectl --context second --namespace mesh exec consul-server-0 --container consul -- hanse /,
  )
})

test('kubectl fails if its stdout exceeds the limit, but not if its stderr does', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-kubectl-'))
  const { PATH } = process.env
  context.after(() => {
    process.env.PATH = PATH
    rmSync(directory, { recursive: true })
  })
  writeFileSync(join(directory, 'kubectl'), '#!/bin/sh\nexec sh\n', { mode: 0o755 })
  process.env.PATH = `${directory}:${PATH}`
  const tools = new ClusterTools({ context: undefined, namespace: 'mesh', signal: context.signal })
  const input = 'head -c 70000000 /dev/zero'
  await assert.rejects(tools.kubectl(['get'], { input }), { code: 'TOOL_FAILED', message: /exceeds the limit/ })
  assert.equal(await tools.kubectl(['get'], { input: `${input} >&2; echo done` }), 'done\n')
})
