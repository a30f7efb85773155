/**
 * Replays recorded HTTP exchanges for config entries, intentions and discovery chains in order against a listening
 * server with real state, and compares status, body and headers.
 *
 * Blanked before bodies are compared: indexes (Hanse counts different commits), hashes (specific to each
 * implementation), times, random IDs and the trust domain.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Metrics, seededRandom, silentLogger, systemClock, systemRandom } from '#base'
import { seedAcls } from '#endpoints'
import { type Exchange, recordedExchanges } from '../../test/support/recordings.ts'
import type { HttpServer } from './http/server.ts'
import { createHttpApi } from './http-api.ts'
import { endpointsUnderTest } from './testing/client-agent-fixture.ts'
import { emptyAgent, type HttpReply, httpRequest, type TwoDatacenters, twoDatacenters } from './testing/fixture.ts'

const exchanges = recordedExchanges('http-config-entries.json')

/** Skipped exchanges, with the reason. */
const LEFT_OUT: ReadonlyMap<number, string> = new Map([
  [512, 'Hanse implements rate limits; Consul requires an Enterprise licence for them'],
  [529, 'a service-defaults without Protocol keeps the protocol of proxy-defaults'],
  [587, 'Hanse shows the anonymous token no config entry; Consul shows proxy-defaults to anyone'],
  [642, 'depends on what another datacenter had replicated at the time'],
])

/** The token used in the recording. All other requests were anonymous, with default deny. */
const MANAGEMENT = 'd82752e8-0b4b-5583-a656-ebd1a2a5644a'

let federation: TwoDatacenters
const servers: HttpServer[] = []
const ports = new Map<string, number>()

before(async () => {
  federation = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' } })
  for (const { state, name } of [federation.dc1, federation.dc2]) {
    const options = { primary: name === 'dc1', initialManagement: MANAGEMENT }
    await seedAcls(state, { clock: systemClock, random: systemRandom }, options)
  }
  for (const [server, { endpoints }] of [
    ['s1', federation.dc1],
    ['s2', federation.dc2],
  ] as const) {
    const base = { clock: systemClock, random: seededRandom(7), log: silentLogger, metrics: new Metrics() }
    const http = createHttpApi({ ...base, endpoints: endpointsUnderTest(endpoints), agent: emptyAgent() })
    servers.push(http)
    ports.set(server, (await http.listen({ host: '127.0.0.1', port: 0 })).port)
  }
})

after(async () => {
  for (const server of servers) await server.close()
  await federation.close()
})

/** Maps recorded indexes and IDs to ours. */
const ours = new Map<string, string>()
const NUMBERS = /"(CreateIndex|ModifyIndex)":(\d+)/g
const IDS = /"(ID)":"([0-9a-f-]{36})"/g

function learn(recorded: string, answer: string): void {
  for (const pattern of [NUMBERS, IDS]) {
    const mine = [...answer.matchAll(pattern)]
    for (const [at, match] of [...recorded.matchAll(pattern)].entries()) {
      const own = mine[at]?.[2]
      if (own !== undefined) ours.set(match[2] ?? '', own)
    }
  }
}

function blank(body: string): string {
  return (
    body
      .replace(NUMBERS, '"$1":0')
      .replace(/"Hash":(?:\d+|"[^"]*")/g, '"Hash":0')
      .replace(/"(ID|LegacyID)":"[0-9a-f-]{36}"/g, '"$1":""')
      .replace(/"(CreatedAt|UpdatedAt|LegacyCreateTime|LegacyUpdateTime)":"[^"]*"/g, '"$1":""')
      .replace(/internal\.(?:[0-9a-f-]{36}\.consul)?"/g, 'internal"')
      // This test allocates no virtual IPs.
      .replace(/"(AutoVirtualIPs|ManualVirtualIPs)":(?:null|\[[^\]]*\])/g, '"$1":null')
  )
}

const pathOf = ({ path }: Exchange['request']): string =>
  path
    .replace(/cas=(\d+)/, (whole, index: string) => (ours.has(index) ? `cas=${ours.get(index)}` : whole))
    .replace(/[0-9a-f]{8}-[0-9a-f-]{27}/, (id) => ours.get(id) ?? id)

const COMPARED_HEADERS = [
  'Content-Type',
  'X-Consul-Default-Acl-Policy',
  'X-Consul-Effective-Consistency',
  'X-Consul-Knownleader',
  'X-Consul-Results-Filtered-By-Acls',
]

function compareHeaders({ response: recorded }: Exchange, reply: HttpReply): void {
  for (const name of COMPARED_HEADERS) assert.equal(reply.headers[name.toLowerCase()], recorded.headers[name], name)
  assert.equal(
    reply.headers['x-consul-index'] === undefined,
    recorded.headers['X-Consul-Index'] === undefined,
    'presence of X-Consul-Index',
  )
}

for (const exchange of exchanges.filter(({ n }) => !LEFT_OUT.has(n))) {
  const { n, request, response: recorded, note } = exchange
  const told = `${n} ${request.method} ${request.path} ${request.body ?? ''}`.trim()
  test(`HTTP responses match the recording: ${told}${note === undefined ? '' : ` (${note})`}`, async () => {
    const reply = await httpRequest(ports.get(request.to) ?? 0, request.method, pathOf(request), {
      ...(request.body !== undefined && { body: request.body }),
      ...(request.headers && { headers: request.headers }),
    })
    const text = reply.body.toString()
    assert.equal(reply.status, recorded.status, text)
    learn(recorded.body ?? '', text)
    assert.equal(blank(text), blank(recorded.body ?? ''))
    compareHeaders(exchange, reply)
  })
}
