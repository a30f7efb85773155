/**
 * Tests what `hanse troubleshoot call` concludes from the calls that sidecars report to a real server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CallDiagnosis, CallDiagnosisHop } from '#client'
import { concludeCall } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'
import { renderCallDiagnosis } from './call.ts'
import { terminalOf } from './testing/mesh-fixture.ts'

const failing = (Code: number) => ({ Requests: 3, Errors: 3, Statuses: [{ Code, Count: 3 }] })

/** For each destination, the caller's report, and the state, text, hint and doubt of the traffic hop. */
const CASES = {
  down: [failing(503), /^broken .* failed .*status 503\)\|\|$/],
  buggy: [failing(501), /^warning .*application errors.*the mesh delivered these calls/],
  crashing: [failing(500), /^unknown .*status 500.*of its sidecar/],
  retried: [{ Connections: 1, OpenConnections: 1, FailedConnections: 1 }, /^broken .*\|the sidecar may have retried/],
  dropped: [{ Connections: 2, OpenConnections: 2, FailedConnections: 2 }, /^broken .*failed connections\)\|\|$/],
  idle: [{ Connections: 2, OpenConnections: 2 }, /^works /],
  ports: [failing(503), /^broken .*\|those calls may have used another port$/],
  paths: [{ Denied: 3 }, /^broken .*\|L7 permissions may/],
} as const

test('failed calls prove a broken call only if nothing else explains them', async (context) => {
  const server = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const put = (path: string, body: object) => server.client.expect('PUT', `/v1/${path}`, { body })
  await put('agent/service/register', { Name: 'web', Port: 80, Connect: { SidecarService: {} } })
  for (const Name of Object.keys(CASES)) await put('agent/service/register', { Name, Port: 80 })
  for (const ID of ['retried-1', 'retried-2'])
    await put('agent/service/register', { ID, Name: 'retried', Port: 80, Connect: { Native: true } })
  const record = { ID: 'default/ports', Namespace: 'default', Name: 'ports', Service: 'ports' }
  await put('internal/kubernetes-services', {
    Put: [
      {
        ...record,
        Ports: [
          { Port: 80, Default: true },
          { Port: 81, Name: 'admin' },
        ],
      },
    ],
  })
  await put('config', { Kind: 'service-defaults', Name: 'paths', Protocol: 'http' })
  const Permissions = [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }]
  await put('config', { Kind: 'service-intentions', Name: 'paths', Sources: [{ Name: 'web', Permissions }] })
  const Samples = Object.entries(CASES).map(([Peer, [sample]]) => ({ Peer, PeerDatacenter: 'dc1', ...sample }))

  await eventually(
    'each destination has its finding',
    async () => {
      await put('internal/proxy-traffic/web-sidecar-proxy', { Samples })
      for (const [name, [, expected]] of Object.entries(CASES)) {
        const { stdout } = await terminalOf(server)(`troubleshoot call web ${name} -format json`)
        const { State, Text, Hint, Doubt = '' } = JSON.parse(stdout).Hops.at(-1)
        assert.match(`${State} ${Text}|${Hint}|${Doubt}`, expected)
      }
    },
    { timeoutMs: 30_000, pollMs: 500 },
  )
})

test('earlier failures are uncertain if they are in doubt, or if a live call succeeds', () => {
  const failed = CallDiagnosisHop.of({ Name: 'traffic', State: 'broken', Text: 'calls failed', Evidence: 'observed' })
  const live = CallDiagnosisHop.of({ Name: 'request', State: 'works', Evidence: 'observed' })
  assert.equal(concludeCall('web', 'api', [failed]).Verdict, 'broken')
  assert.equal(concludeCall('web', 'api', [{ ...failed, Doubt: 'another port' }]).Verdict, 'unknown')
  assert.match(concludeCall('web', 'api', [failed, live]).Text, /^cannot determine .* but the live call succeeded$/)
})

test('an inferred result does not deny the older failures that it lists', () => {
  const denied = CallDiagnosisHop.of({ Name: 'intention', State: 'broken', Text: 'denied', Evidence: 'inferred' })
  const older = CallDiagnosisHop.of({ Name: 'traffic', State: 'warning', Code: 'CALLS_FAILING', Evidence: 'observed' })
  const output = (...Hops: (typeof denied)[]) =>
    renderCallDiagnosis(CallDiagnosis.of({ Hops, ...concludeCall('web', 'api', Hops) }), 'pretty')
  assert.match(output(denied), /inferred: no observed call confirms it\.$/)
  assert.match(output(denied, older), /inferred: the observed failures may be older .*$/)
})
