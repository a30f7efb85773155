/**
 * Tests `hanse federation … -context` with a real server, and a kubectl that runs the pod's command on this machine.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { eventually } from '../support/eventually.ts'
import { HANSE } from '../support/programs.ts'
import { testServers } from '../support/servers.ts'

const TOKEN = '5d0c7a3e-6f0b-4a52-9a55-0f4c1d2e3b4a'

test("-context runs the command in a pod with the cluster's token, and relays its output and failure", async (t) => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN } }
  const { agent, client } = await (await testServers(t, { bootstrap_expect: 1, acl })).start('s1')
  await eventually('the token exists', () => client.expect('GET', '/v1/acl/token/self', { token: TOKEN }))
  const bin = mkdtempSync(join(tmpdir(), 'hanse-context-'))
  t.after(() => rmSync(bin, { recursive: true }))
  const script = (name: string, text: string) => writeFileSync(join(bin, name), `#!/bin/sh\n${text}\n`, { mode: 0o700 })
  const print = (value: object) => `printf %s '${JSON.stringify(value)}'`
  const settings = { name: 'consul', release: 'consul', namespace: 'consul', datacenter: 'dc1', acls: { manage: true } }
  const pod = { metadata: { name: 's1' }, status: { conditions: [{ type: 'Ready', status: 'True' }] } }
  script('hanse', `CONSUL_HTTP_ADDR=${agent.ports.http[0]} exec '${HANSE}' "$@"`)
  script(
    'kubectl',
    `case "$2 $5 $6" in
    'east get configmaps') ${print({ items: [{ metadata: {}, data: { 'controller.json': JSON.stringify(settings) } }] })} ;;
    'east get pods') ${print({ items: [pod] })} ;;
    'east get secret') ${print({ data: { token: btoa(TOKEN) } })} ;;
    'east exec --stdin') shift 10; exec "$@" ;;
    esac`,
  )
  const run = (...words: string[]) =>
    promisify(execFile)(join(bin, 'hanse'), ['federation', ...words], {
      env: { ...process.env, PATH: `${bin}:${process.env['PATH']}` },
    })

  assert.equal(JSON.parse((await run('status', '-context', 'east', '-format', 'json')).stdout).Node, 's1')
  await assert.rejects(run('evict', '-context', 'east', "it's gone"), {
    code: 1,
    stdout: '',
    stderr: /^Error evicting/,
  })
})
