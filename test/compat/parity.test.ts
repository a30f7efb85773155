/**
 * A differential test: the same random requests, under random intentions and routers, through real Envoys and the built-in sidecar.
 * `HANSE_SEED` chooses other cases.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent } from 'node:http'
import { connect } from 'node:http2'
import { Agent as TlsAgent } from 'node:https'
import { after, before, describe, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { type Random, seededRandom } from '#base'
import type { PemCertAndKey } from '#codec'
import { eventually } from '../support/eventually.ts'
import { rounds } from '../support/long.ts'
import { type Listener, LOOPBACK, ParityWorld, type Request, send, tlsOptions } from './parity-world.ts'

const SEED = Number(process.env['HANSE_SEED'] ?? 34)
const CALLERS = Array.from({ length: 8 }, (_, index) => `caller-${index}`)

const SEGMENTS = ['admin', 'admin', 'public', 'public', 'a', '.git', '%C3%BC', 'Admin', '']
const DISGUISED = [
  '%61dmin',
  '%2561dmin',
  'admin;v=1',
  '%c3%bc',
  'a%20b',
  'a%0Ab',
  '{a}',
  '..',
  '.',
  '%2e%2E',
  '..;x',
  '%252e.',
  '%zz',
]
const SEPARATORS = ['//', '%2f', '%2F', '%5c', '%252f', '\\']
const RULE_PATHS = [
  '/',
  '/admin',
  '/admin/',
  '/public',
  '/public/',
  '/public/a',
  '/a',
  '/.',
  '//',
  '/a%2Fadmin',
  '/%c3%bc',
  '/admin;',
]
const PATH_PATTERNS = ['/admin.*', '/[^/]+', '/public/[a-z]*', '.*/admin', '/(a|public)/.*', '^/admin$']
const METHODS = ['GET', 'POST', 'DELETE']
const VALUES = ['admin', 'admin', 'user', 'Admin', 'admin-2', '', 'user, admin', 'user,admin', 'José']
/** Header values are sent as bytes: UTF-8, and one that is malformed. */
const SENT_VALUES = [...VALUES.map((value) => Buffer.from(value).toString('latin1')), 'admin\xff']
const QUERIES = ['u=ann@x', 'u=ann%40x', 'u=a+b', 'u=', 'u', '%75=1', 'u=1', 'v=1', 'u=1=2', '', 'next=/../admin']

class Cases {
  readonly #random: Random

  constructor(seed: number) {
    this.#random = seededRandom(seed)
  }

  pick<T>(all: readonly T[]): T {
    return all[this.#random.int(all.length)]!
  }

  oneIn(count: number): boolean {
    return this.#random.int(count) === 0
  }

  some<T>(least: number, most: number, make: (index: number) => T): T[] {
    return Array.from({ length: least + this.#random.int(most - least + 1) }, (_, index) => make(index))
  }

  /** @param names - the headers that the request may have */
  request(names: readonly string[]): Request {
    const parts = this.some(1, 3, (index) => {
      const separator = index > 0 && this.oneIn(3) ? this.pick(SEPARATORS) : '/'
      return separator + this.pick(this.oneIn(4) ? DISGUISED : SEGMENTS)
    })
    const query = this.oneIn(2) ? `?${this.some(1, 2, () => this.pick(QUERIES)).join('&')}` : ''
    const values = () => this.some(1, this.pick([1, 1, 2, 5]), () => this.pick(SENT_VALUES))
    const headers = Object.fromEntries(names.filter(() => !this.oneIn(3)).map((name) => [name, values()]))
    return { path: parts.join('') + query, method: this.pick(METHODS), headers }
  }

  /** The conditions that intentions and routes have in common. */
  match(names: readonly string[], matchers: readonly object[]): object {
    const paths = [
      { PathPrefix: this.pick(RULE_PATHS) },
      { PathExact: this.pick(RULE_PATHS) },
      { PathRegex: this.pick(PATH_PATTERNS) },
    ]
    const header = () => ({ Name: this.pick(names), ...this.pick(matchers), Invert: this.oneIn(3) })
    return {
      ...(this.oneIn(2) ? this.pick(paths) : { PathPrefix: this.pick(['/', '/', '/admin', '/public']) }),
      Header: this.oneIn(2) ? this.some(1, this.pick([1, 1, 2]), header) : [],
      Methods: this.oneIn(5) ? this.some(1, 2, (index) => METHODS[index]) : [],
    }
  }
}

const ROUTE_MATCHERS = [
  ...['admin', 'user,admin', 'José'].map((Exact) => ({ Exact })),
  ...[
    { Present: true },
    { Prefix: 'adm' },
    { Suffix: 'min' },
    { Regex: '[a-z]*' },
    { Regex: 'user|admin' },
    { Exact: 'POST' },
  ],
]
const INTENTION_MATCHERS = [
  ...ROUTE_MATCHERS,
  { Contains: 'dmi' },
  { Exact: 'ADMIN', IgnoreCase: true },
  { Regex: 'admin.*' },
]

/**
 * Envoy resolves dot segments and backslashes and repairs some escapes before intentions see a path, and forwards the
 * result. The built-in sidecar forwards such a path unchanged, so it must consider more interpretations.
 */
const isRewritten = (target: string): boolean =>
  /\\|\/(\.|%2e){1,2}([/;]|$)|%(?![0-9a-f]{2})/i.test(target.split('?')[0]!)

async function compareIntentions(world: ParityWorld, cases: Cases, statuses: number[]): Promise<void> {
  const permission = () => ({
    Action: cases.pick(['allow', 'deny']),
    HTTP: cases.match(['x-role', 'x-role', 'X-Team', ':method'], INTENTION_MATCHERS),
  })
  const sources = CALLERS.map((Name) => ({ Name, Permissions: cases.some(1, 4, permission) }))
  await world.intend(sources)
  for (const source of sources) {
    const [as, agent] = [world.leaf(source.Name), new TlsAgent({ keepAlive: true })]
    for (let count = 0; count < 15; count++) {
      const sent = cases.request(['x-role', 'x-team', ...(cases.oneIn(3) ? ['x_role'] : [])])
      const [builtIn, ...envoys] = await Promise.all(
        [world.builtIn, world.envoy, world.oldEnvoy, world.gateway].map(async (to) => ({
          name: to.name,
          ...(await send(to, sent, as, agent)),
        })),
      )
      statuses.push(builtIn!.status)
      if (builtIn!.received) assert.equal(builtIn!.received.url, sent.path)
      for (const { name, status, received } of envoys) {
        const about = `seed ${SEED}, ${name}: ${JSON.stringify(sent)} under ${JSON.stringify(source)}`
        if (!received || !isRewritten(sent.path)) assert.equal(status, builtIn!.status, about)
        else if (!isRewritten(received.url)) {
          assert.equal((await send(world.builtIn, { ...sent, path: received.url }, as, agent)).status, 200, about)
        }
      }
    }
    agent.destroy()
  }
}

async function compareRoutes(world: ParityWorld, cases: Cases, revision: number, chosen: Set<unknown>): Promise<void> {
  const names = ['x-role', 'user-agent']
  const parameter = () => ({
    Name: 'u',
    ...cases.pick([
      { Present: true },
      { Regex: '[0-9]*' },
      ...['ann@x', 'ann%40x', 'a b', '1'].map((Exact) => ({ Exact })),
    ]),
  })
  const route = (name: string, HTTP: object) => ({
    Match: { HTTP },
    Destination: { RequestHeaders: { Set: { 'x-route': name } } },
  })
  const Routes = cases.some(6, 10, (index) => {
    const QueryParam = cases.oneIn(3) ? [parameter()] : []
    return route(String(index), {
      ...cases.match([...names, ':method'], ROUTE_MATCHERS),
      QueryParam,
      CaseInsensitive: cases.oneIn(4),
    })
  })
  await world.write({
    Kind: 'service-router',
    Name: 'wiki',
    Routes: [route(`r${revision}`, { PathExact: '/revision' }), ...Routes],
  })
  const agent = new Agent({ keepAlive: true })
  const routesOf = (sent: Request) =>
    Promise.all(
      world.sidecars.map(async ({ name, upstream }) => {
        const { status, received } = await send(upstream, sent, undefined, agent)
        assert.equal(status, 200, `${name}: ${JSON.stringify(sent)}`)
        return received?.headers['x-route']
      }),
    )
  await eventually('all sidecars have the router', async () =>
    (await routesOf({ path: '/revision' })).every((name) => name === `r${revision}`),
  )
  for (let count = 0; count < 40; count++) {
    const sent = cases.request(names)
    const [envoy, oldEnvoy, builtIn] = await routesOf(sent)
    const about = `seed ${SEED}: ${JSON.stringify(sent)} under ${JSON.stringify(Routes.map(({ Match }) => Match))}`
    assert.equal(builtIn, envoy, about)
    // Envoy 1.36 joins every repeated header.
    if ((sent.headers?.['x-role']?.length ?? 0) <= 1) assert.equal(oldEnvoy, envoy, about)
    chosen.add(envoy)
  }
  agent.destroy()
}

/** Whether each request is denied over HTTP/2. The application speaks HTTP/1.1, so the others get a 5xx. */
async function deniedOverHttp2(to: Listener, as: PemCertAndKey, requests: readonly Request[]): Promise<boolean[]> {
  const socket = connectTls({ host: LOOPBACK, port: to.port, ...tlsOptions(to, as) })
  const session = connect('https://api', { createConnection: () => socket }).on('error', () => undefined)
  try {
    const denied: boolean[] = []
    for (const { path, method, headers } of requests) {
      const stream = session.request({ ':path': path, ':method': method, ...headers }, { endStream: true })
      const [response] = await once(stream.resume(), 'response', { signal: AbortSignal.timeout(20_000) })
      denied.push(response[':status'] === 403)
    }
    return denied
  } finally {
    session.destroy()
  }
}

async function compareHttp2(world: ParityWorld, cases: Cases): Promise<void> {
  const Permissions = [
    { Action: 'deny', HTTP: { PathPrefix: '/admin' } },
    { Action: 'deny', HTTP: { Header: [{ Name: 'x-role', Exact: 'admin' }] } },
    { Action: 'deny', HTTP: { Header: [{ Name: 'cookie', Exact: 'a=1; b=2' }] } },
    { Action: 'allow', HTTP: { PathPrefix: '/' } },
  ]
  await world.intend([{ Name: 'web', Permissions }])
  await world.write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http2' })
  const as = world.leaf('web')
  const known: Request[] = [{ path: '/' }, { path: '/', headers: { cookie: ['a=1', 'b=2'] } }]
  for (const to of world.sidecars) {
    await eventually(`${to.name} speaks HTTP/2`, async () =>
      assert.deepEqual(await deniedOverHttp2(to, as, known), [false, true]),
    )
  }
  const requests = cases.some(40, 40, () => cases.request(['x-role'])).filter(({ path }) => !isRewritten(path))
  let results: boolean[][] = []
  // A listener from before the protocol change closes connections with GOAWAY.
  await eventually('all requests get a response', async () => {
    results = await Promise.all(world.sidecars.map((to) => deniedOverHttp2(to, as, requests)))
  })
  const [first, ...others] = results
  for (const denied of others) assert.deepEqual(denied, first, `seed ${SEED}: ${JSON.stringify(requests)}`)
}

for (const policy of ['deny', 'allow'] as const) {
  describe(`default intention policy "${policy}"`, () => {
    const world = new ParityWorld()
    const cases = new Cases(SEED + Number(policy === 'allow'))
    before(() => world.start(policy))
    after(() => world.stop())

    test('Envoy sidecars, a terminating gateway and the built-in sidecar allow the same requests', async () => {
      const statuses: number[] = []
      for (let round = 0; round < rounds(3, 60); round++) await compareIntentions(world, cases, statuses)
      assert.deepEqual(new Set(statuses), new Set([200, 403]))
    })

    test('Envoy and the built-in sidecar choose the same route', async () => {
      const chosen = new Set<unknown>()
      for (let round = 0; round < rounds(4, 60); round++) await compareRoutes(world, cases, round, chosen)
      assert.ok(chosen.size > 3, 'the requests match several routes')
    })

    test('all sidecars deny the same requests over HTTP/2', () => compareHttp2(world, cases))

    test('no Envoy rejects its configuration or logs a warning about it', () => {
      for (const { program } of world.envoys.values()) {
        assert.doesNotMatch(program.output, /deprecated|rejected|\[lua\]/i, program.name)
      }
    })
  })
}
