/**
 * Tests the limits on the output and duration of a kubectl process.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ClusterTools } from './cluster-tools.ts'

test('kubectl fails if its stdout exceeds the limit, but not if its stderr does or stays open', async (context) => {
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

  // A credential plugin inherits kubectl's stderr, and survives it.
  const pids: number[] = []
  context.after(() => {
    for (const pid of pids) process.kill(pid)
  })
  const plugin = 'sleep 600 >/dev/null & echo "code $!" >&2'
  const onErrorOutput = (chunk: Buffer) => void pids.push(...(String(chunk).match(/(?<=code )\d+/g) ?? []).map(Number))
  assert.equal(await tools.kubectl(['get'], { input: `${plugin}; echo done`, onErrorOutput }), 'done\n')
  await assert.rejects(tools.kubectl(['get'], { input: `${plugin}; wait`, onErrorOutput, timeoutMs: 1_000 }), {
    message: /timed out after 1 s: code \d+$/,
  })
})
