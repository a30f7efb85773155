/**
 * Tests the requests and the output of `hanse traffic`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runCommand } from '../testing/run-command.ts'

const HTTP = {
  Requests: 600_000,
  RequestsPerSecond: 10_000,
  SuccessRate: 0.999999,
  P50Ms: 1.234,
  P95Ms: 45.67,
  P99Ms: 1_500,
}
const TCP = {
  Denied: 3,
  OpenConnections: 2,
  FailedConnections: 1,
  BytesSent: 45_000,
  BytesReceived: 3,
  DurationMs: 30_000,
}
const SUMMARY = {
  ...{ StartMs: 60_000, EndMs: 120_000 },
  Datacenters: [
    { Datacenter: 'dc1', Status: 'ok', SinceMs: 90_000, SilentServices: ['shop_job'] },
    { Datacenter: 'dc2', Status: 'unsupported', Detail: 'Consul\u001b[2J' },
  ],
  Services: [
    { Service: 'shop_api', Datacenter: 'dc1', Figures: HTTP },
    { Service: 'db', Datacenter: 'dc2', Figures: TCP },
  ],
  Edges: [{ Source: '', Destination: 'shop_api', DestinationDatacenter: 'dc1', Figures: HTTP }],
}
const ROUTE = 'GET /v1/internal/traffic?window=1m'
const answers = { [ROUTE]: { body: SUMMARY } }

test('the table lists services by name, and says whose calls are missing', async () => {
  const { status, stdout } = await runCommand(['traffic'], { answers })
  assert.equal(status, 0)
  assert.equal(
    stdout,
    `Calls from 1970-01-01T00:01:00Z to 1970-01-01T00:02:00Z (60 s)

Service   Datacenter  Req/s  Success  P50     P95     P99   Denied  Open  Failed  Sent/s  Received/s
db        dc2         -      -        -       -       -     3       2     1       1.5kB   0.1B
shop/api  dc1         10000  99.99%   1.23ms  45.7ms  1.5s  0       0     0       -       -

dc1: calls from these services are missing, because a proxy does not report its traffic: shop/job
dc2: unsupported (Consul\\u001b[2J), so the calls from this datacenter are missing
dc1: calls before 1970-01-01T00:01:30Z may be missing, because a server only started collecting traffic data at that time
`,
  )
  assert.match((await runCommand(['traffic', '-edges'], { answers })).stdout, /^\(hidden\) +- +shop\/api +dc1 +10000 /m)
})

test('pods, status codes and outside callers have their own tables, and TCP ports are explained', async () => {
  const api = { Service: 'shop_api', Datacenter: 'dc1' }
  const body = {
    Datacenters: [{ Datacenter: 'dc1', Status: 'ok', LacksInstances: true }],
    Services: [{ ...api, Figures: TCP }],
    Instances: [{ ...api, Node: 'n1', Instance: 'api-0', Figures: { ...HTTP, Statuses: { 200: 7, INTERNAL: 1 } } }],
    OutsideCallers: [{ ...api, Port: 9100, Address: '10.0.0.9', Origin: 'outside', Connections: 4 }],
  }
  const port = { Service: 'shop_api', Port: 80, Protocol: 'tcp', Reason: 'it has no name', Fix: 'name it' }
  const answers = {
    [ROUTE]: { body },
    [`${ROUTE}&pods=true`]: { body },
    'GET /v1/internal/port-protocols?dc=dc1': { body: [port, { ...port, Port: 81, Protocol: 'http' }] },
  }
  const output = async (...flags: string[]) => (await runCommand(['traffic', ...flags], { answers })).stdout
  const pods = await output('-pods', '-codes')
  assert.match(pods, /^shop\/api +dc1 +api-0 +n1 +10000 .* 200:7,INTERNAL:1$/m)
  assert.match(
    pods,
    /^shop\/api:80: treated as TCP, because it has no name; name it\nshop\/api:9100: .*\ndc1: some pods/m,
  )
  assert.match(await output('-outside'), /^shop\/api +dc1 +9100 +10\.0\.0\.9 +- +4 /m)
  assert.equal(JSON.parse(await output('-format=json')).TcpPorts[0].Fix, 'name it')
})

test('the first calls that leave the mesh follow the table, and -egress shows all', async () => {
  const web = { Service: 'shop_web', Datacenter: 'dc1', Address: '192.0.2.1', Connections: 2 }
  const scan = Array.from({ length: 21 }, (_, at) => ({ ...web, Service: 'test_scan', Port: at + 1, IsBlocked: true }))
  const Egress = [...scan, { ...web, ServerName: 'api.example.com', Port: 443 }]
  const Datacenters = [{ Datacenter: 'dc1', Status: 'ok', IsEgressTruncated: true }]
  const answers = { [ROUTE]: { body: { ...SUMMARY, Datacenters, Egress } } }
  const output = async (...flags: string[]) => (await runCommand(['traffic', ...flags], { answers })).stdout
  const first = await output()
  assert.match(first, /\n\nCalls that leave the mesh\n\nCaller .*\nshop\/web +dc1 +api\.example\.com +443 +2 +passed /)
  assert.match(first, /\nand 2 more; use -egress to see all\n\ndc1: a limit was reached, so some calls that leave/)
  assert.equal((await output('-egress')).match(/ 192\.0\.2\.1 .* blocked /g)?.length, 21)
  assert.equal(JSON.parse(await output('-format=json')).Egress.length, 22)
})

test('blocked calls alone add nothing to the table, because meshDestinationsOnly needs no label', async () => {
  const Egress = [{ Service: 'shop_web', Datacenter: 'dc1', Address: '192.0.2.1', Port: 443, IsBlocked: true }]
  const Datacenters = [{ Datacenter: 'dc1', Status: 'ok', IsEgressTruncated: true }]
  const answers = { [ROUTE]: { body: { ...SUMMARY, Datacenters, Egress } } }
  assert.doesNotMatch((await runCommand(['traffic'], { answers })).stdout, /leave the mesh/)
  assert.match((await runCommand(['traffic', '-egress'], { answers })).stdout, / blocked .*a limit was reached/s)
})

test('filters become parameters, and -datacenter does not forward the request', async () => {
  for (const [flags, query] of [
    ['-service=shop/api -datacenter=dc2', 'window=1m&service=shop_api&datacenter=dc2'],
    ['-namespace=shop -service=api', 'window=1m&service=shop_api'],
    ['-namespace=Shop -window=10m', 'window=600s&namespace=shop'],
  ] as const) {
    const { asked } = await runCommand(['traffic', '-token=secret', ...flags.split(' ')], { answers: {} })
    assert.equal(asked[0]?.line, `GET /v1/internal/traffic?${query}`)
    assert.equal(asked[0]?.headers['x-consul-token'], 'secret')
  }
})

test('an empty table is explained if the service only makes calls, or the datacenter is unknown', async () => {
  const answers = {
    [`${ROUTE}&service=web`]: { body: { ...SUMMARY, Services: [] } },
    [`${ROUTE}&datacenter=dc9`]: { body: { ...SUMMARY, Services: [], Edges: [] } },
  }
  assert.match((await runCommand(['traffic', '-service=web'], { answers })).stdout, /^No calls received .* Use -edges /)
  const { status, stderr } = await runCommand(['traffic', '-datacenter=dc9'], { answers })
  assert.equal(status, 1)
  assert.match(stderr, /"dc9" is not a known datacenter \(dc1, dc2\)/)
})

test('bad flags fail before any request', async () => {
  for (const [flags, message] of [
    ['-window=2h', /"2h" is not a duration from 5s to 1h/],
    ['-edges -pods', /-edges cannot be combined with -pods/],
    ['-interval=0s', /"0s" is not a duration from 1s to 1h/],
    ['-access-role=viewer', /^-access-role needs -context\n$/],
  ] as const) {
    const { status, stderr, asked } = await runCommand(['traffic', ...flags.split(' ')], { answers })
    assert.deepEqual([status, asked], [1, []])
    assert.match(stderr, message)
  }
})

test('a server without the route is named as the cause', async () => {
  const { status, stderr } = await runCommand(['traffic'], { answers: { [ROUTE]: { status: 404 } } })
  assert.equal(status, 1)
  assert.match(stderr, /it runs Consul/)
})

test('-watch prints a line of JSON for each refresh, and continues after an error', async () => {
  const stop = new AbortController()
  const last = {
    get body() {
      stop.abort()
      return SUMMARY
    },
  }
  const turns = [{ body: SUMMARY }, { status: 400, body: 'try again' }, last]
  const words = ['traffic', '-watch', '-interval=1s', '-format=json']
  const { status, stdout, stderr, asked } = await runCommand(words, {
    answers: { [ROUTE]: turns },
    signal: stop.signal,
  })
  assert.deepEqual([status, asked.length], [0, 3])
  assert.equal(JSON.parse(stdout).Services[0].Figures.P50Ms, 1.234)
  assert.match(stdout, /^[^\n]+\n$/)
  assert.match(stderr, /^Error querying traffic: .*try again/)
})
