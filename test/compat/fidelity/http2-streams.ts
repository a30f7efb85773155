/**
 * Exchanges of HTTP/2 (RFC 9113) between Node's client or curl, and Node's server.
 */
import { execFile } from 'node:child_process'
import { constants, type IncomingHttpHeaders, type ServerHttp2Stream, sensitiveHeaders } from 'node:http2'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Deviation, type Exchange, type Expectation, LOOPBACK, type Observation } from './exchange.ts'
import {
  type Caller,
  exchanging,
  fieldsOf,
  type Messages,
  NODE_HTTP2,
  next,
  readAll,
  respond,
  type Script,
  scripted,
  UNSERVED,
} from './http2-script.ts'

const { NGHTTP2_CANCEL: CANCEL, NGHTTP2_REFUSED_STREAM: REFUSED, NGHTTP2_ENHANCE_YOUR_CALM: CALM } = constants
const OK = { headers: /:status: 200/, reset: 0 }
const LARGE = '0123456789abcdef'.repeat(1 << 16)

type More = Pick<Exchange, 'differs' | 'isLong' | 'isExclusive'>
const exchange = (name: string, run: Exchange['run'], shows: Expectation, more: More = {}): Exchange => ({
  name: `HTTP/2: ${name}`,
  application: NODE_HTTP2,
  run,
  shows,
  ...more,
})
const messages = (name: string, sent: Messages, shows: Expectation = {}, more: More = {}) =>
  exchange(name, exchanging(sent), { 'app requests': 1, reset: 0, ...shows }, more)
const differing = (row: Deviation['row'], sees: Expectation): More => ({ differs: [{ row, sees }] })
const get = (more: object = {}) => ({ ':method': 'GET', ...more })

const ok: Script = (stream) => {
  stream.respond()
  stream.resume().end('ok')
}
function echo(stream: ServerHttp2Stream): void {
  stream.respond()
  stream.pipe(stream)
}
const fetchOnce = ({ request }: Caller) => readAll(request(get()))

const MESSAGES = [
  messages('GET', { request: get({ ':path': '/a%2Fb?c=d' }), responseBody: 'ok' }, OK),
  messages('HEAD', { request: { ':method': 'HEAD' }, response: { 'content-length': 5 } }, { headers: /length: 5/ }),
  messages('POST without a body', {}, OK),
  messages('a method of an extension', { request: { ':method': 'FROBNICATE' }, body: 'a' }, OK),
  messages('large bodies', { body: LARGE, responseBody: LARGE }, { body: /^1048576/, 'app body': /^1048576/ }),
  messages('status 204', { response: { ':status': 204 } }),
  messages('status 304 with a length', { request: get(), response: { ':status': 304, 'content-length': 5 } }),
  messages('the scheme https', { request: get({ ':scheme': 'https' }) }, { 'app headers': /:scheme: https/ }),
  messages('an authority with a port', { request: get({ ':authority': 'App.example:80' }) }, OK),
  messages('TE and priority', { request: get({ te: 'trailers', priority: 'u=1, i' }) }, { 'app headers': /te: tr/ }),
  messages('repeated, empty and non-ASCII fields', {
    request: get({ twice: ['a', 'b'], empty: '', under_score: 'a', latin: 'caf\xe9' }),
    response: { 'set-cookie': ['a=1', 'b=2'], empty: '', latin: 'caf\xe9' },
  }),
  messages('split cookies', { request: get({ cookie: ['a=1', 'b=2'] }) }, { 'app headers': /cookie: a=1; b=2/ }),
  messages('joined cookies', { request: get({ cookie: 'a=1; b=2' }) }, { 'app headers': /cookie: a=1; b=2/ }),
  messages(
    'trailers in both directions',
    { body: 'a', requestTrailers: { sum: '1' }, responseBody: 'b', trailers: { sum: '2' } },
    { trailers: 'sum: 2', 'app trailers': 'sum: 1' },
  ),
  messages('trailers without a body', { trailers: { sum: '2' } }, { trailers: 'sum: 2' }),
  messages(
    'trailers after a body with a length',
    { response: { 'content-length': 1 }, responseBody: 'b', trailers: { sum: '2' } },
    { trailers: 'sum: 2' },
  ),
  messages('early hints', { interim: [{ ':status': 103, link: '</a>; rel=preload' }] }, { interim: /103\nlink/ }),
  messages('100 Continue', { request: { expect: '100-continue' }, body: 'a', interim: [{ ':status': 100 }] }),
  messages(
    'two interim responses',
    { interim: [{ ':status': 102 }, { ':status': 103 }] },
    { interim: /102\n.*103/ },
    differing('interimResponses', { interim: ':status: 102\n' }),
  ),
  exchange(
    'the fields of cookies, and a field that must not be indexed',
    scripted(
      ({ request }) => readAll(request(get({ cookie: ['a=1', 'b=2'], secret: 'a', [sensitiveHeaders]: ['secret'] }))),
      (stream, headers, raw) => {
        ok(stream, headers, raw)
        const sensitive: string[] = Object(headers)[sensitiveHeaders]
        return { cookies: raw.filter((each) => each === 'cookie').length, sensitive: sensitive.includes('secret') }
      },
    ),
    { 'app cookies': 2, 'app sensitive': true },
    differing('connections', { 'app cookies': 1, 'app sensitive': false }),
  ),
]

const earlyResponse =
  (body: string): Script =>
  (stream) => {
    stream.respond({ ':status': 413 })
    // Node follows a complete response with RST_STREAM(NO_ERROR), unless the application has read from the stream.
    stream.end(body)
  }
async function uploadEndlessly({ request }: Caller, pauseMs = 0) {
  const stream = request()
  stream.write('a')
  const seen = readAll(stream)
  const ended = next(stream.pause(), 'end', 'close')
  await sleep(pauseMs)
  stream.resume()
  await ended
  stream.destroy()
  return seen
}

const HALF_CLOSES = [
  exchange('an early response', scripted(uploadEndlessly, earlyResponse('too large')), { body: 'too large' }),
  exchange(
    'a large early response to a slow reader',
    scripted((caller) => uploadEndlessly(caller, 500), earlyResponse(LARGE)),
    { body: /^1048576/ },
    // On a busy machine, the pause can be over before the response's end has reached the proxy.
    { differs: [{ row: 'halfClose', sees: { body: /^/, reset: 2 }, isOptional: true }] },
  ),
  exchange(
    'an upload that continues after the whole response',
    scripted(
      async ({ request }) => {
        const stream = request()
        const seen = readAll(stream)
        stream.write('first ')
        await next(stream, 'end', 'close')
        await sleep(100)
        if (!stream.closed) stream.end('second')
        return seen
      },
      (stream) => {
        stream.once('data', () => stream.end('accepted')).respond({ ':status': 202 })
        return readAll(stream)
      },
    ),
    { body: 'accepted', 'app body': 'first second' },
    differing('halfClose', { 'app body': 'first ', 'app reset': 2 }),
  ),
  exchange(
    'both directions at once',
    scripted(async ({ request }) => {
      const stream = request()
      const seen = readAll(stream)
      await next(stream, 'response', 'close')
      stream.write('a')
      await next(stream, 'data', 'close')
      stream.end('b')
      return seen
    }, echo),
    { body: 'ab' },
  ),
]

/** Acknowledges the first part of the response, so that no reset can overtake it. */
function acknowledging({ request }: Caller, last: 'write' | 'end' = 'write') {
  const stream = request()
  return readAll(stream.once('data', () => stream[last]('seen')))
}
const midway =
  (fail: Script): Script =>
  (stream, ...rest) => {
    respond(stream)
    stream.once('data', () => fail(stream, ...rest)).write('part')
  }
const post = ({ request }: Caller) => readAll(request().end('a'))
const resetting =
  (code: number): Script =>
  (stream) =>
    void stream.close(code)

const RESETS = [
  ...[CANCEL, CALM, REFUSED].map((code) =>
    exchange(
      `the server resets with code ${code} before it responds`,
      scripted(post, resetting(code)),
      {
        reset: code,
      },
      differing('resets', {
        headers: /:status: 503/,
        body: /reset before headers/,
        reset: 0,
        ...(code === REFUSED && { 'app requests': 12 }),
      }),
    ),
  ),
  ...[constants.NGHTTP2_INTERNAL_ERROR, CANCEL].map((code) =>
    exchange(
      `the server resets with code ${code} midway`,
      scripted(acknowledging, midway(resetting(code))),
      {
        body: 'part',
        reset: code,
      },
      code === CANCEL ? differing('resets', { reset: 2 }) : {},
    ),
  ),
  exchange(
    'the client cancels an upload',
    scripted(
      async ({ request }) => {
        const cancellation = new AbortController()
        const stream = request({}, { signal: cancellation.signal, waitForTrailers: true })
        stream.write('part')
        await next(stream, 'response', 'close')
        cancellation.abort()
        return {}
      },
      (stream) => readAll(stream.once('data', () => respond(stream))),
    ),
    { 'app body': 'part', 'app reset': CANCEL },
    differing('resets', { 'app reset': 2 }),
  ),
  exchange(
    'the client dies during a download',
    scripted(
      async ({ request, session }) => {
        await next(request(get()), 'response', 'close')
        session().destroy()
        return {}
      },
      async (stream) => {
        respond(stream)
        await next(stream.resume(), 'close')
        return { notices: true }
      },
    ),
    { 'app notices': true },
  ),
  exchange(
    'many cancelled calls beside an open stream',
    scripted(
      async ({ request }) => {
        const open = request({ echo: 'yes' })
        const seen = readAll(open)
        await next(open, 'response', 'close')
        for (let round = 0; round < 24 && !open.closed; round++) {
          const calls = Array.from({ length: 50 }, () => request(get()))
          open.write('a')
          await next(open, 'data', 'close')
          for (const call of calls) call.close(CANCEL)
        }
        open.end()
        return { ...(await seen), 'app requests': undefined }
      },
      (stream, headers) => {
        if (headers['echo']) echo(stream)
      },
    ),
    { body: 'a'.repeat(24), reset: 0 },
    {
      isExclusive: true,
      differs: [{ row: 'floods', paths: ['API gateway'], sees: { body: /^a+$/, reset: /^[1-9]/ } }],
    },
  ),
]

const CONNECTIONS = [
  exchange(
    'the server sends GOAWAY during a stream',
    scripted(
      async (caller) => {
        let goaway = false
        caller.session().on('goaway', () => (goaway = true))
        return { ...(await acknowledging(caller, 'end')), goaway }
      },
      (stream) => {
        stream.respond()
        stream.session?.close()
        stream.once('data', () => stream.end(' and the rest')).write('part')
      },
    ),
    { body: 'part and the rest', goaway: true },
    { isExclusive: true, ...differing('connections', { goaway: false }) },
  ),
  exchange(
    'the client sends GOAWAY during a stream',
    scripted(async ({ request, session }) => {
      const stream = request()
      const seen = readAll(stream)
      await next(stream, 'response', 'close')
      session().close()
      stream.end('after')
      return seen
    }, echo),
    { body: 'after' },
  ),
  exchange(
    'PINGs in both directions',
    scripted(
      async (caller) => {
        const session = caller.session()
        let pinged = false
        await next(
          session.on('ping', () => (pinged = true)),
          'connect',
        )
        const answered = await new Promise<boolean>((resolve) => session.ping((error) => resolve(!error)))
        return { ...(await fetchOnce(caller)), answered, pinged }
      },
      (stream, ...rest) => void stream.session?.ping(() => ok(stream, ...rest)),
    ),
    { ...OK, answered: true, pinged: true },
    differing('connections', { pinged: false }),
  ),
  exchange(
    'server push',
    scripted(fetchOnce, (stream, ...rest) => {
      const { pushAllowed } = stream
      ok(stream, ...rest)
      return { pushAllowed }
    }),
    { 'app pushAllowed': true },
    differing('connections', { 'app pushAllowed': false }),
  ),
  exchange(
    "a malformed response beside another client's stream",
    scripted(async ({ request, port }) => {
      const open = request()
      const seen = readAll(open)
      await next(open, 'response', 'close')
      const malformed = await exchanging({ response: { 'content-length': 'x' }, responseBody: 'a' })(port)
      open.end('unharmed')
      return { ...(await seen), 'malformed fails': malformed['reset'] !== 0 || /: 502/.test(`${malformed['headers']}`) }
    }, echo),
    { body: 'unharmed', 'malformed fails': true },
    { isExclusive: true },
  ),
]

async function extendedConnect({ request, session }: Caller, protocol: string): Promise<Observation> {
  const { enableConnectProtocol: offered } = await next<{ enableConnectProtocol: boolean }>(session(), 'remoteSettings')
  if (!offered) return { offered }
  const stream = request({
    ':method': 'CONNECT',
    ':protocol': protocol,
    ':path': '/chat',
    'sec-websocket-version': '13',
  })
  const seen = readAll(stream)
  await next(stream, 'response', 'close')
  if (!stream.closed) stream.end('hello')
  return { offered, ...(await seen) }
}
const tunnel = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
  echo(stream)
  return { headers: fieldsOf(headers) }
}

const NOT_OFFERED: Deviation = {
  row: 'extendedConnect',
  paths: ['API gateway'],
  sees: {
    ...UNSERVED,
    offered: false,
    interim: undefined,
    headers: undefined,
    trailers: undefined,
    body: undefined,
    reset: undefined,
  },
}

const TUNNELS = [
  exchange(
    'WebSocket by extended CONNECT',
    scripted((caller) => extendedConnect(caller, 'websocket'), tunnel),
    { body: 'hello', 'app headers': /:protocol: websocket/ },
    { differs: [NOT_OFFERED] },
  ),
  exchange(
    'another protocol by extended CONNECT',
    scripted((caller) => extendedConnect(caller, 'connect-tcp'), tunnel),
    { body: 'hello' },
    {
      differs: [
        NOT_OFFERED,
        {
          row: 'tunnels',
          paths: ['sidecars', 'mesh gateways'],
          sees: { ...UNSERVED, headers: /:status: 403/, body: '' },
        },
      ],
    },
  ),
  exchange(
    'CONNECT',
    scripted(({ request }) => readAll(request({ ':method': 'CONNECT', ':authority': 'app:80' }).end('hello')), tunnel),
    { body: 'hello' },
    differing('tunnels', { ...UNSERVED, headers: /:status: 404/, body: '' }),
  ),
]

const curl =
  (...flags: readonly string[]) =>
  ({ port, id }: Caller) =>
    new Promise<Observation>((resolve) => {
      const fixed = ['--silent', '--noproxy', '*', '--http2-prior-knowledge', '--write-out', ' %{http_code}']
      execFile('curl', [...fixed, ...flags, `http://${LOOPBACK}:${port}/${id}`], (error, output) =>
        resolve({ output, failed: error !== null }),
      ).stdin?.end(flags.includes('@-') ? LARGE : undefined)
    })

const CURL = [
  exchange('curl downloads', scripted(curl(), ok), { output: 'ok 200', failed: false }),
  exchange(
    'curl uploads',
    scripted(curl('--data-binary', '@-'), (stream, ...rest) => readAll(stream.once('end', () => ok(stream, ...rest)))),
    { output: 'ok 200', 'app body': /^1048576/ },
  ),
  exchange(
    'curl notices a truncated download',
    scripted(curl('--fail', '--output', '/dev/null', '--write-out', ''), (stream) => {
      respond(stream)
      stream.write('part', () => stream.close(CANCEL))
    }),
    { failed: true },
  ),
]

export const STREAM_EXCHANGES = [...MESSAGES, ...HALF_CLOSES, ...RESETS, ...CONNECTIONS, ...TUNNELS, ...CURL]
