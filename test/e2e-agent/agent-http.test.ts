/**
 * Replays recorded agent HTTP exchanges in order against a running server: services, checks, maintenance, members,
 * joins, coordinates, status and errors.
 *
 * The recording had a server "s1" and a client agent "a1". Here the server "s1" plays both roles, so a1's name, ID and
 * address in the recording are replaced with s1's. Indexes, hashes and ports differ and are masked on both sides.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type Exchange, recordedExchanges } from '../support/recordings.ts'
import { type Reply, ServerProcess } from './server-process.ts'

const exchanges = recordedExchanges('http.json')

/** All exchanges in these areas are replayed, except those in LEFT_OUT. */
const AREAS = new Set([
  'agent',
  'agent services',
  'agent checks',
  'agent maintenance',
  'agent deregister, join, leave',
  'agent health by name/id',
  'community edition: namespace and partition',
])
/** Selected exchanges from areas that also cover other topics. */
const MORE = new Set([
  ...[16, 17, 19, 673, 680, 685, 686, 687, 688, 690, 696],
  ...[728, 731, 732, 733, 734, 736, 737, 738, 739, 741, 742, 746, 747, 748, 749, 758, 759, 760, 764, 788, 789, 791],
])

/** Skipped exchanges, with the reason. */
const LEFT_OUT: ReadonlyMap<number, string> = new Map([
  [234, 'a client agent describes itself'],
  ...[286, 287, 288, 289, 290].map((n): [number, string] => [
    n,
    'the recorded alias check "al" included itself and could not recover from critical; Hanse excludes the check itself',
  ]),
  [267, 'a probing check had not run yet in the recording, so it was not critical'],
  [772, 'Hanse accepts ?ns= in service lookups, which the community edition rejects'],
  [773, 'the whole catalog of the recording'],
  [777, 'config entries are not served yet'],
])

/** Exchanges in which an anonymous client was denied or got filtered results. The server here does not enforce ACLs. */
function deniedByAcl({ request, response, note }: Exchange): boolean {
  if (request.headers?.['X-Consul-Token'] !== undefined) return false
  return response.status === 403 || /anonymous/.test(note ?? '') || response.body === '{}'
}

function isReplayed(exchange: Exchange): boolean {
  const { n, area } = exchange
  return (AREAS.has(area) || MORE.has(n)) && !LEFT_OUT.has(n) && !deniedByAcl(exchange)
}

/** Requests that were made but not listed in the recording, keyed by the exchange that followed them. */
const UNLISTED: ReadonlyMap<number, readonly string[]> = new Map([
  [334, ['/v1/agent/check/deregister/disk', '/v1/agent/check/pass/web1-ttl']],
  [336, ['/v1/agent/check/warn/web1-ttl']],
])

/** Responses with machine-specific values. Only the field names are compared, to the given depth. */
const FIELDS_ONLY: ReadonlyMap<number, number> = new Map([
  [685, 4],
  [686, 3],
  [687, 3],
  [330, 1],
])

let server: ServerProcess

before(async () => {
  server = await ServerProcess.start({
    node_id: '11111111-1111-4111-8111-111111111111',
    bind_addr: '127.10.1.1',
    ports: { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0, grpc_tls: -1 },
  })
})

after(() => server.stop())

/** Rewrites the recording as if its client agent had been the server. */
const asServer = (text: string): string =>
  text
    .replaceAll('aaaaaaaa-1111-4111-8111-111111111111', '11111111-1111-4111-8111-111111111111')
    .replaceAll('127.10.1.2', '127.10.1.1')
    .replaceAll('"a1"', '"s1"')
    .replace(/\/a1(?=$|\?)/, '/s1')

function pathOf({ request }: Exchange): string {
  // The member listens on an ephemeral port. Joining it again is equivalent to the recorded join.
  if (request.path === '/v1/agent/join/127.10.1.1') return `/v1/agent/join/127.10.1.1:${lanPort}`
  return asServer(request.path)
}
let lanPort = 0

function bodyOf({ request }: Exchange): string | undefined {
  const size = /of output of (\d+) characters$/.exec(request.body_note ?? '')?.[1]
  if (size !== undefined) return JSON.stringify({ Status: 'warning', Output: 'o'.repeat(Number(size)) })
  return request.body
}

/** Masks values that differ between runs or between implementations. */
function blank(text: string): string {
  return text
    .replace(/"(CreateIndex|ModifyIndex)": ?\d+/g, '"$1":0')
    .replace(/"ContentHash":"[0-9a-f]+"/g, '"ContentHash":""')
    .replace(/"consul-virtual":\{"Address":"[\d.]+","Port":\d+\},?/g, '')
    .replace(/"(?:Service)?TaggedAddresses":\{\},/g, '')
    .replace(/127\.10\.1\.1:\d+/g, '127.10.1.1:port')
    .replace(PROBED, '$1')
}
/** Probing checks had not run yet in the recording, but Hanse runs them immediately. */
const PROBED =
  /("Name":"(?:Connect Sidecar \w+ ?\w*|Service 'api' check)",)"Status":"\w+","Notes":"","Output":"(?:[^"\\]|\\.)*",/g

function fieldsOf(value: unknown, depth: number): unknown {
  if (typeof value !== 'object' || value === null || depth === 0) return typeof value
  if (Array.isArray(value)) return value.slice(0, 1).map((each) => fieldsOf(each, depth))
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, fieldsOf(each, depth - 1)]))
}

interface Members {
  readonly Tags: Readonly<Record<string, string>>
  readonly Name: string
  readonly Port: number
}

/** The local member, without the tags for the build, ports, ACLs, the store schema and Hanse-only features. */
function ourMember(text: string): object {
  const members: readonly Members[] = JSON.parse(text)
  const own = members.find((member) => member.Name.startsWith('s1'))
  if (!own) return {}
  const tags = Object.entries(own.Tags).filter(
    ([name]) =>
      !/^(?:acls|build|port|grpc_.*|wan_join_port|ft_schema|ft_cd|ft_nw|ft_tr|ft_ir|ft_sr|ft_tn|ft_le|ft_ps|ft_bl|ft_ip)$/.test(
        name,
      ),
  )
  return { ...own, Port: 0, Tags: Object.fromEntries(tags) }
}

interface Self {
  readonly Config: object
  readonly Stats: Readonly<Record<string, object>>
}

/** `DebugConfig` is specific to each implementation and is not compared. */
function compareSelf(recorded: string, ours: string): void {
  const wanted: Self = JSON.parse(recorded)
  const got: Self = JSON.parse(ours)
  assert.deepEqual(got.Config, wanted.Config)
  for (const name of ['agent', 'runtime', 'consul', 'serf_lan', 'serf_wan']) {
    assert.ok(got.Stats[name] !== undefined, `Stats.${name}`)
  }
}

/** Removes server-only services from a node's service list. */
function withoutOwn(text: string): string {
  const node: { Services: readonly { Service: string }[] } = JSON.parse(text)
  return JSON.stringify({ ...node, Services: node.Services.filter(({ Service }) => Service !== 'consul') })
}

function compareBody({ n, request, response }: Exchange, ours: Reply): void {
  const wanted = asServer(response.body ?? '')
  if (response.body_cut !== undefined && !FIELDS_ONLY.has(n)) return
  const depth = FIELDS_ONLY.get(n)
  if (depth !== undefined) {
    assert.deepEqual(fieldsOf(JSON.parse(ours.text), depth), fieldsOf(JSON.parse(wanted), depth))
  } else if (request.path.startsWith('/v1/agent/self') && ours.status === 200) compareSelf(wanted, ours.text)
  else if (/^\/v1\/agent\/members(?:$|\?wan)/.test(request.path))
    assert.deepEqual(ourMember(ours.text), ourMember(wanted))
  else if (n === 231)
    assert.equal(ours.text, '[]') // There are no client agent members.
  else if (n === 233) assert.deepEqual(fieldsOf(JSON.parse(ours.text), 1), fieldsOf(JSON.parse(wanted), 1))
  else if (n === 309) assert.equal(blank(withoutOwn(ours.text)), blank(withoutOwn(wanted)))
  else assert.equal(blank(ours.text), blank(wanted))
}

const COMPARED_HEADERS = [
  'Allow',
  'Content-Type',
  'Location',
  'Vary',
  'X-Consul-Effective-Consistency',
  'X-Consul-Reason',
]
const PRESENT_HEADERS = ['X-Consul-Contenthash', 'X-Consul-Index', 'X-Consul-Default-Acl-Policy']

function compareHeaders({ response }: Exchange, { headers }: Reply): void {
  for (const name of COMPARED_HEADERS) assert.equal(headers[name.toLowerCase()], response.headers[name], name)
  for (const name of PRESENT_HEADERS) {
    assert.equal(headers[name.toLowerCase()] !== undefined, response.headers[name] !== undefined, `${name} is present`)
  }
}

function compare(exchange: Exchange, ours: Reply): void {
  assert.equal(ours.status, exchange.response.status, ours.text)
  compareBody(exchange, ours)
  compareHeaders(exchange, ours)
}

const CATALOG_WAIT_MS = 5_000

/** The agent syncs to the catalog asynchronously, so these responses may take a while to match. */
const isOfCatalog = ({ request }: Exchange): boolean => /^\/v1\/(?:catalog|health|coordinate)\//.test(request.path)

async function replay(exchange: Exchange): Promise<void> {
  const { n, request } = exchange
  for (const path of UNLISTED.get(n) ?? []) assert.equal((await server.ask('PUT', path)).status, 200, path)
  const body = bodyOf(exchange)
  const send = () =>
    server.ask(request.method, pathOf(exchange), {
      ...(body !== undefined && { body }),
      ...(request.headers && { headers: request.headers }),
    })
  let ours = await send()
  const end = performance.now() + CATALOG_WAIT_MS
  while (isOfCatalog(exchange) && !isSame(exchange, ours) && performance.now() < end) {
    await new Promise((resolve) => setTimeout(resolve, 100))
    ours = await send()
  }
  compare(exchange, ours)
}

function isSame(exchange: Exchange, ours: Reply): boolean {
  try {
    compare(exchange, ours)
    return true
  } catch {
    return false
  }
}

test('the server is the only member', async () => {
  const members: Members[] = JSON.parse((await server.ask('GET', '/v1/agent/members')).text)
  lanPort = members[0]?.Port ?? 0
  assert.equal(members.length, 1)
})

for (const exchange of exchanges.filter(isReplayed)) {
  const { n, request, note } = exchange
  const what = `${n} ${request.method} ${request.path}${note === undefined ? '' : ` (${note})`}`
  test(`the response matches the recording: ${what}`, () => replay(exchange))
}

test('leave stops the server after it has responded', async () => {
  assert.equal((await server.ask('PUT', '/v1/agent/leave')).status, 200)
  await server.ended()
  assert.equal(server.hasEnded, true)
})
