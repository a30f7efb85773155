/**
 * `-wait` for the exported-services entry, which is each datacenter's own.
 */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { AcknowledgementsReply, type AcknowledgementsRequest } from '#codec'
import { emptyAgent, serveApi, twoDatacenters } from '../../api/testing/fixture.ts'
import { runCommand } from '../testing/run-command.ts'

test("-wait for a secondary's exports needs no other datacenter", async (context) => {
  const all = await twoDatacenters()
  const proxyAcknowledgements = async ({ Datacenter, IsLocal }: AcknowledgementsRequest) =>
    AcknowledgementsReply.of({
      Datacenter: Datacenter || 'dc2',
      Datacenters: ['dc1', 'dc2'],
      Index: 1,
      Obstacles: IsLocal && Datacenter !== 'dc1' ? [] : ['the primary is unreachable'],
    })
  const served = await serveApi(all.dc2.endpoints, { agent: { ...emptyAgent(), proxyAcknowledgements } })
  context.after(() => served.close().then(all.close))
  all.fail('dc1', 'unreachable')
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${served.port}` }
  const Services = [{ Name: 'api', Consumers: [{ Peer: 'east' }] }]
  const entry = JSON.stringify({ Kind: 'exported-services', Name: 'default', Services })
  for (const line of ['write -wait -timeout 2s -', 'delete -wait -timeout 2s -kind exported-services -name default']) {
    const { stdout, stderr } = await runCommand(['config', ...line.split(' ')], {
      env,
      stdin: Readable.from([Buffer.from(entry)]),
    })
    assert.match(stdout + stderr, /Acknowledged by the affected proxies of this datacenter/)
  }
})
