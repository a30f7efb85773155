/**
 * Decoding the first requests of a stream: the Node, and the long lists of a reconnect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { typeUrlOf } from '../messages.ts'
import { RESOURCE_KINDS } from '../resources/kinds.ts'
import { CONNECTION_REVOCATION_LISTENER } from '../revocation/health-checks.ts'
import { DENIAL_LOG_EXTENSIONS, TRAFFIC_REPORTS_METADATA_KEY } from '../traffic/protocol.ts'
import { field } from '../traffic/testing/report-fixture.ts'
import { Subscription } from './subscription.ts'
import { decodeDeltaRequest, decodeEnvoyNode } from './wire.ts'

const text = (number: number, value: string) => field(number, Buffer.from(value))

test('a Node is searched for its extensions once, however often it repeats its metadata', (context) => {
  const metadata = field(3, field(1, text(1, TRAFFIC_REPORTS_METADATA_KEY), field(2, text(3, 'true'))))
  const extensions = DENIAL_LOG_EXTENSIONS.map((name) => field(9, text(1, name)))
  const node = Buffer.concat([...Array(100).fill(metadata), ...extensions])
  const searches = context.mock.method(Buffer.prototype, 'includes').mock
  const { reports } = decodeEnvoyNode(node)
  assert.deepEqual([reports, searches.callCount()], [true, DENIAL_LOG_EXTENSIONS.length])
  assert.equal(decodeEnvoyNode(metadata).reports, undefined)
})

test('a request means the same, whichever table it is decoded against', () => {
  const random = seededRandom(1)
  const revoking = ['lane:1:web', CONNECTION_REVOCATION_LISTENER]
  const names = ['__proto__', ...revoking, ...Array.from({ length: 30 }, (_, at) => `é${'-'.repeat(at % 5)}${at}`)]
  const some = () => {
    const tenths = [0, 3, 9, 10][random.int(4)]!
    return names.filter(() => random.int(10) < tenths).sort(() => random.int(3) - 1)
  }
  const version = () => ['hash-2', 'hash', 'Hash-1', ''][random.int(40)] ?? 'hash-1'
  const content = { bytes: new Uint8Array(), children: [], clusters: [], enforces: false }
  const table = () => new Map(some().map((name) => [name, { name, version: version(), ...content }]))
  let implied = 0
  for (let round = 0; round < 200; round++) {
    const [kind, reference, desired] = [round % 2 ? 'routes' : 'endpoints', table(), table()] as const
    const bytes = Buffer.concat([
      text(2, typeUrlOf(RESOURCE_KINDS[kind].message)),
      ...some().map((name) => text(3, name)),
      ...some().map((name) => field(5, text(1, name), text(2, version()))),
    ])
    const [plain, matched] = [undefined, reference].map((each) => {
      const request = decodeDeltaRequest(bytes, () => each)
      if (request.implied) implied++
      const state = new Subscription({ ...request, kind })
      state.rebase(desired)
      const maps = [state.names, state.known, state.awaited]
      return [
        revoking.map((name) => request.initialVersions[name]),
        state.isWildcard,
        names.map((name) => [state.hasAccepted(name), maps.map((map) => map.get(name))]),
      ]
    })
    assert.deepEqual(matched, plain)
    assert.throws(() => decodeDeltaRequest(bytes.subarray(0, -1), () => reference))
  }
  assert.ok(implied > 50)
})
