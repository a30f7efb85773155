/**
 * Tests the warnings of `hanse config write` about Destinations and terminating gateways, on real servers.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { testServers } from '../../../test/support/servers.ts'
import { terminalOf } from '../troubleshoot/testing/mesh-fixture.ts'

async function serverWith(context: TestContext) {
  const server = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const folder = mkdtempSync(join(tmpdir(), 'hanse-warnings-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const write = async (entry: object, flags = '') => {
    writeFileSync(join(folder, 'entry.json'), JSON.stringify(entry))
    const { status, both, stderr } = await terminalOf(server)(`config write ${flags} ${join(folder, 'entry.json')}`)
    assert.equal(status, 0, both)
    return stderr
      .split('\n')
      .filter((line) => /^Warning: (?!.*drain)/.test(line))
      .join('\n')
  }
  return {
    external: (Protocol: string, addresses: string, Port: number, TargetPort = 0, flags = '') =>
      write(
        {
          Kind: 'service-defaults',
          Name: 'api',
          Protocol,
          Destination: { Addresses: addresses.split(' '), Port, TargetPort },
        },
        flags,
      ),
    link: (tls: object) => write({ Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: 'api', ...tls }] }),
  }
}

test('a write warns of what a Destination needs, and not of ordinary settings', async (context) => {
  const { external, link } = await serverWith(context)
  assert.equal(await external('tcp', 'db.example.com', 5432), '')
  assert.equal(await external('tcp', '*.example.com', 443), '')
  assert.match(await external('tcp', '*.example.com', 5432), /needs TLS from the first byte/)
  assert.equal(await external('http', 'a.test b.test', 80), '')
  assert.equal(await link({}), '')
  assert.match(await link({ SNI: 'a.test' }), /the same SNI for all hosts.*\nWarning: .* TLS to port 80/)
  assert.equal(await external('http', 'a.test', 80, 443), '')
  assert.equal(await link({ CAFile: 'system' }), '')
  assert.match(await external('http', 'a.test', 80, 0, '-local'), /set Destination.TargetPort/)
})
