/**
 * Tests the output formats of `hanse k8s check` and `preflight`.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import type { Finding } from '#k8s-commands'
import { Flags } from '../command.ts'
import { createFindingsPrinter, printFindings } from '../k8s-flags.ts'
import { runCommand } from '../testing/run-command.ts'

test('-format json prints only the findings, and exits as the text does', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-kubectl-'))
  const { PATH } = process.env
  context.after(() => {
    process.env.PATH = PATH
    rmSync(directory, { recursive: true })
  })
  for (const tool of ['kubectl', 'helm'])
    writeFileSync(join(directory, tool), '#!/bin/sh\necho connection refused >&2; exit 1\n', { mode: 0o755 })
  process.env.PATH = directory
  for (const words of ['check', 'preflight', 'preflight -offline']) {
    const command = ['k8s', ...words.split(' ')]
    const [text, json] = [await runCommand(command), await runCommand([...command, '-format', 'json'])]
    const lines: string[] = []
    printFindings(JSON.parse(json.stdout).findings, (line) => lines.push(line))
    assert.match(text.stdout, /^PROBLEM .*connection refused/m, words)
    assert.deepEqual([json.status, text.status, `${lines.join('\n')}\n`], [1, 1, text.stdout], words)
  }
})

test('in a terminal, a fault of thousands of pods does not hide a rare one; a script gets every line', () => {
  const names = Array.from({ length: 5_000 }, (_, at) => `pod shop/web-${at}`)
  const findings: Finding[] = [
    ...names.map((what): Finding => ({ level: 'problem', what, text: `stuck in Init: "${what}" is not registered` })),
    { level: 'problem', what: names.join(', '), text: 'has no sidecar yet' },
  ]
  const printed = (isTTY: boolean) => {
    const lines: string[] = []
    const stdout = Object.assign(new PassThrough(), { isTTY })
    const report = createFindingsPrinter({ flags: new Flags(new Map()), stdout, print: (line) => lines.push(line) })
    assert.equal(report(findings), 1)
    return lines
  }
  const [sample, all] = [printed(true), printed(false)]
  assert.match(sample[3] ?? '', /web-9 and 4990 more: has no sidecar yet$/)
  assert.match(sample.slice(4).join(), /^Not shown: 4997 more problems and 0 more warnings/)
  assert.equal(all.length, findings.length)
  assert.match(all.at(-1) ?? '', /web-4999: has no sidecar yet$/)
})
