/**
 * Runs the command that `hanse validate` suggests for a certificate that was copied from another server.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { HANSE } from '../support/programs.ts'

const GATEWAYS = { connect: { enabled: true, enable_mesh_gateway_wan_federation: true } }
/** Validation asks the binary only for its version. */
const ETCD = { bootstrap_expect: 3, retry_join: ['127.0.0.2'], store: { etcd: { binary: './etcd' } } }

for (const [what, settings, error] of [
  ['its node name', GATEWAYS, /for "new\.server\.dc2\.corp"/],
  ['its node name, with managed etcd', { ...GATEWAYS, ...ETCD }, /for "new\.server\.dc2\.corp"/],
] as const) {
  test(`one hint is enough for a server whose certificate lacks ${what}`, (t) => {
    const cwd = mkdtempSync(join(tmpdir(), 'hanse-hint-'))
    t.after(() => rmSync(cwd, { recursive: true }))
    const hanse = (line: string, expected = 0) => {
      const { status, stderr } = spawnSync(HANSE, line.split(' '), { cwd, encoding: 'utf8' })
      assert.equal(status, expected, `${line}: ${stderr}`)
      return stderr
    }
    const validate = (number: number, expected: number) => {
      const files = { cert_file: `dc2-server-corp-${number}.pem`, key_file: `dc2-server-corp-${number}-key.pem` }
      const verify = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
      const tls = { internal_rpc: { ca_file: 'corp-agent-ca.pem', ...files, ...verify } }
      const node = { server: true, node_name: 'new', bind_addr: '127.0.0.9', data_dir: join(cwd, 'data') }
      writeFileSync(
        join(cwd, 'server.json'),
        JSON.stringify({ ...node, datacenter: 'dc2', domain: 'corp', tls, ...settings }),
      )
      return hanse('validate server.json', expected)
    }
    writeFileSync(join(cwd, 'etcd'), '#!/bin/sh\necho "etcd Version: 3.5.21"\n', { mode: 0o755 })
    hanse('tls ca create -domain corp')
    hanse('tls cert create -server -dc dc2 -domain corp -node old')
    const output = validate(0, 1)
    assert.match(output, error)
    hanse(/hanse (tls cert create.*)/.exec(output)?.[1] ?? '')
    validate(1, 0)
  })
}
