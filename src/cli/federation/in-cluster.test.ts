/**
 * Tests what a `hanse federation` command with `-context` runs in the pod before and after its question.
 */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { ClusterTools } from '#k8s-commands'
import { runCommand } from '../test-run.ts'

/** Serves as the release's ConfigMap and as its server pod. */
const OBJECT = {
  metadata: { name: 'server' },
  status: { conditions: [{ type: 'Ready', status: 'True' }] },
  data: { 'controller.json': JSON.stringify({ name: 'a', release: 'a', namespace: 'consul', datacenter: 'dc1' }) },
}

test('the plan or list comes before the question, and a script runs only the command', async (t) => {
  t.mock.method(ClusterTools.prototype, 'kubectl', async (...[args, options]: Parameters<ClusterTools['kubectl']>) => {
    options?.onOutput?.(
      Buffer.from(
        `${args
          .at(-1)
          ?.replace(/.* federation /, '')
          .replaceAll("'", '')}\n`,
      ),
    )
    return JSON.stringify({ items: [OBJECT] })
  })
  const run = async (words: string, answer: string, isTerminal = true) => {
    const stdin = Object.assign(Readable.from([`${answer}\n`]), { isTTY: isTerminal })
    const { both } = await runCommand(['federation', ...words.split(' '), '-context=dc1'], { stdin, isTerminal })
    return both
      .replace(/Run .*\[y\/N\] /, '?\n')
      .trim()
      .split('\n')
  }
  assert.deepEqual(await run('rotate all', 'y'), ['rotate -dry-run -- all', '?', 'rotate -- all'])
  assert.deepEqual(await run('exposed -datacenter=dc2 -delete-tokens -keep', 'n'), ['exposed -datacenter=dc2 --', '?'])
  assert.deepEqual(await run('rotate all', '', false), ['rotate -- all'])
})
