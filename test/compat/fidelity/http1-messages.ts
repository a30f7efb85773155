/**
 * Exchanges of one HTTP/1.x request and its response, which compare start lines, headers, bodies and trailers byte for byte.
 */
import type { DifferenceId } from './differences.ts'
import type { Deviation, Exchange, Expectation, Observation } from './exchange.ts'
import { type Head, MARK, SCRIPTED, scripted, type Wire } from './wire.ts'

/** The headers that differ in most exchanges. Those with `isExact` compare them too. */
const USUALLY_DIFFERENT =
  /^(x-forwarded-(client-cert|proto|for)|x-envoy-external-address|date|connection|keep-alive|transfer-encoding):/i
const OK = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok'
const CHUNKED = 'Transfer-Encoding: chunked'

interface Message {
  /** The request line and the header lines, except for `Host` unless `hasOwnHost` is set. */
  readonly request?: readonly string[]
  readonly hasOwnHost?: boolean
  readonly body?: string
  /** The whole response. The application closes the connection after it if `closes` is set. */
  readonly response?: string
  readonly closes?: boolean
  readonly isExact?: boolean
  readonly shows?: Expectation
  readonly differs?: readonly Deviation[]
}

async function read(wire: Wire, head: Head, isExact: boolean, hasBody = true): Promise<Observation> {
  const fields = head.fields.filter(
    (field) => !field.toLowerCase().startsWith(MARK.toLowerCase()) && (isExact || !USUALLY_DIFFERENT.test(field)),
  )
  const body = hasBody ? await wire.body(head) : undefined
  return {
    line: head.line,
    headers: fields.join('\n'),
    body: body?.text,
    trailers: body?.trailers,
    whole: body?.isComplete,
  }
}

function message(name: string, options: Message): Exchange {
  const { request: [line = 'GET / HTTP/1.1', ...fields] = [], body = '', response = OK, isExact = false } = options
  const run = scripted(
    async (caller) => {
      const wire = caller.open()
      const own = [line, ...fields, caller.mark, '', ''].join('\r\n')
      await wire.send((options.hasOwnHost ? own : caller.head(line, ...fields)) + body)
      const interim: string[] = []
      let head = await wire.head()
      for (; /^\S+ 1\d\d/.test(head.line); head = await wire.head())
        interim.push([head.line, ...head.fields.filter((field) => !USUALLY_DIFFERENT.test(field))].join('\n'))
      return { interim: interim.join('\n'), ...(await read(wire, head, isExact, !line.startsWith('HEAD'))) }
    },
    async (wire, head) => {
      const seen = await read(wire, head, isExact)
      await wire.send(response)
      if (options.closes) wire.socket.end()
      return seen
    },
  )
  const shows = { 'app line': line, 'app requests': 1, line: /^HTTP/, ...options.shows }
  return { name: `HTTP/1.1: ${name}`, application: SCRIPTED, run, shows, differs: options.differs ?? [] }
}

const get = (...fields: readonly string[]) => ['GET / HTTP/1.1', ...fields]
const target = (path: string) => [`GET ${path} HTTP/1.1`]
const responding = (status: string, fields: readonly string[], body = '') =>
  [`HTTP/1.1 ${status}`, ...fields, '', body].join('\r\n')
const withHeaders = (...fields: readonly string[]) => responding('200 OK', [...fields, 'Content-Length: 2'], 'ok')
const numbered = (count: number, size: number) =>
  Array.from({ length: count }, (_, at) => `Field-${at}: ${'a'.repeat(size)}`)

const sees = (row: DifferenceId, fields: Expectation): Deviation => ({ row, sees: fields })
const ANY = /^/
/** A proxy responds itself, and the application gets no request. */
const rejected = (row: DifferenceId, status: number): Deviation =>
  sees(row, {
    ...{ line: new RegExp(`^HTTP/1.1 ${status} `), headers: /^server: envoy/m, body: ANY, 'app requests': 0 },
    ...Object.fromEntries(['line', 'headers', 'body', 'trailers', 'whole'].map((key) => [`app ${key}`, undefined])),
  })
const ZERO_LENGTH = sees('framing', { 'app headers': /\ncontent-length: 0$/ })
const DATE = sees('date', { headers: /^Content-Length: 2\ndate: [^\n]+$/ })
/** The application's headers are `own`, followed by what a sidecar or a gateway adds. */
const forwarded = (own: string, atGateway: string): Deviation[] => {
  const ending = (added: string) => ({
    'app headers': new RegExp(`^Host: app\n${added}\nx-forwarded-client-cert: .+$`),
  })
  return [
    { ...sees('forwardingHeaders', ending(own)), paths: ['sidecars', 'mesh gateways'] },
    { ...sees('clientAddress', ending(`${atGateway}\nx-envoy-external-address: [\\d.]+`)), paths: ['API gateway'] },
  ]
}
const ADDED = forwarded('x-forwarded-proto: http', 'x-forwarded-for: [\\d.]+\nx-forwarded-proto: http')
const FORWARDING = [
  'X-Forwarded-For: 198.51.100.1',
  'X-Forwarded-Proto: https',
  'X-Forwarded-Host: a',
  'Forwarded: for=b',
]
const AS_HTTP_11 = sees('version', { line: 'HTTP/1.0 200 OK', 'app line': 'GET / HTTP/1.1' })

const METHODS = [
  ...['GET', 'DELETE', 'TRACE'].map((method) =>
    message(`${method} without a body`, { request: [`${method} / HTTP/1.1`] }),
  ),
  ...['OPTIONS', 'PURGE', 'POST'].map((method) =>
    message(`${method} without a body`, { request: [`${method} / HTTP/1.1`], differs: [ZERO_LENGTH] }),
  ),
  ...['POST', 'PUT', 'PATCH', 'GET', 'DELETE', 'PROPFIND', 'REPORT'].map((method) =>
    message(`${method} with a body`, { request: [`${method} / HTTP/1.1`, 'Content-Length: 4'], body: 'body' }),
  ),
  message('QUERY', { request: ['QUERY / HTTP/1.1', 'Content-Type: text/plain', 'Content-Length: 4'], body: 'body' }),
  message('a method that is not registered', { request: ['BAN / HTTP/1.1', 'Content-Length: 0'] }),
  message('QUERY without a content type', {
    request: ['QUERY / HTTP/1.1'],
    differs: [
      { ...rejected('invalidMessages', 400), isOptional: true },
      { ...ZERO_LENGTH, isOptional: true },
    ],
  }),
  message('HEAD with a length', {
    request: ['HEAD / HTTP/1.1'],
    response: responding('200 OK', ['Content-Length: 9']),
  }),
  message('HEAD without a length', { request: ['HEAD / HTTP/1.1'], response: responding('200 OK', ['Etag: "1"']) }),
  message('OPTIONS *', { request: ['OPTIONS * HTTP/1.1'], differs: [rejected('asterisk', 404)] }),
  message('CONNECT', {
    request: ['CONNECT app:80 HTTP/1.1'],
    response: responding('405 No', ['Content-Length: 0']),
    differs: [rejected('tunnels', 404)],
  }),
  message('an upgrade offer', {
    request: get('Connection: Upgrade', 'Upgrade: h2c'),
    differs: [sees('tunnels', { 'app headers': 'Host: app' })],
  }),
]

const TARGETS = [
  message('a query', { request: target('/a?b=%2f&c=/../&&d=a+b&e[]=1;f') }),
  message('an empty query', { request: target('/a?') }),
  message('repeated slashes', { request: target('//a//b/') }),
  message('escaped slashes', { request: target('/a%2Fb%2fc%5Cd') }),
  message('escaped reserved and UTF-8 characters', { request: target('/a%20b%3A%25%C3%a9') }),
  message('reserved characters in a path', { request: target("/a;v=1/b:c@d/e,f(g)*!$&'+=") }),
  message('escaped unreserved characters', {
    request: target('/%61%7E%2D'),
    differs: [sees('paths', { 'app line': 'GET /a~- HTTP/1.1' })],
  }),
  message('an escaped zero byte', { request: target('/a%00b'), differs: [rejected('paths', 400)] }),
  message('dot segments', {
    request: target('/a/./b/../c'),
    differs: [sees('paths', { 'app line': 'GET /a/c HTTP/1.1' })],
  }),
  message('a target of 32 kB', { request: target(`/${'a'.repeat(32_000)}`) }),
  message('an absolute target', {
    request: target('http://app/a'),
    differs: [sees('version', { 'app line': 'GET /a HTTP/1.1' })],
  }),
  message('a host with capitals, a dot and a port', { request: get('Host: App.Example.:8080'), hasOwnHost: true }),
  message('an IPv6 host', { request: get('Host: [2001:db8::1]:80'), hasOwnHost: true }),
  message('HTTP/1.0', { request: ['GET / HTTP/1.0'], differs: [AS_HTTP_11] }),
  message('HTTP/1.0 without a host', {
    request: ['GET / HTTP/1.0'],
    hasOwnHost: true,
    differs: [AS_HTTP_11, sees('version', { 'app headers': 'host: unknown.invalid' })],
  }),
]

const SPELLINGS = ['SOAPAction: a', 'x-lower: b', 'X-UPPER: c', 'Under_Score: d', "Odd!#$%&'*+.^`|~: e"]
const ORDER = ['Zeta: 1', 'Content-Type: text/plain', 'Alpha: 2', 'Cache-Control: no-cache', 'Zeta: 3', 'Via: 1.1 a']
const VALUES = ['Empty: ', 'Inner: a \t b', 'Quoted: "a, b"', 'Latin: \xe9\xff']

const HEADERS = [
  message('all headers of a plain exchange', { isExact: true, differs: [DATE, ...ADDED] }),
  ...Object.entries({ spelling: SPELLINGS, order: ORDER, values: VALUES }).map(([name, fields]) =>
    message(`header ${name}`, { request: get(...fields), response: withHeaders(...fields) }),
  ),
  message('one header in two spellings', {
    request: get('Name: a', 'NAME: b'),
    differs: [sees('spelling', { 'app headers': 'Host: app\nName: a\nName: b' })],
  }),
  message('a host after other headers', {
    request: get('Accept: */*', 'Host: app'),
    hasOwnHost: true,
    differs: [sees('spelling', { 'app headers': 'Host: app\nAccept: */*' })],
  }),
  message('repeated list headers', {
    request: get('Accept: a/b', 'Accept: c/d', 'Via: 1.1 a', 'Via: 1.1 b'),
    response: withHeaders('Vary: a', 'Vary: b', 'Via: 1.1 a', 'Via: 1.1 b'),
    differs: [
      sees('spelling', {
        headers: 'Vary: a,b\nVia: 1.1 a,1.1 b\nContent-Length: 2',
        'app headers': 'Host: app\nAccept: a/b,c/d\nVia: 1.1 a,1.1 b',
      }),
    ],
  }),
  message('cookies and challenges', {
    request: get('Cookie: a=1; b=2', 'Authorization: Basic YTpi'),
    response: withHeaders('Set-Cookie: a=1', 'Set-Cookie: b=2', 'WWW-Authenticate: Basic', 'WWW-Authenticate: Bearer'),
  }),
  message("the application's own Server and Date", {
    response: withHeaders('Server: app/1', 'Date: Sun, 06 Nov 1994 08:49:37 GMT'),
  }),
  message("the client's request ID and trace", {
    request: get(
      'X-Request-Id: 6f1c2b1e-7a55-4c3e-9d0b-0a1b2c3d4e5f',
      `traceparent: 00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`,
    ),
    response: withHeaders('X-Request-Id: own'),
  }),
  message('forwarding headers', {
    request: get(...FORWARDING),
    isExact: true,
    differs: [DATE, ...forwarded(FORWARDING.join('\n'), 'X-Forwarded-For: (?!198)[\\d.]+\nX-Forwarded-Proto: http')],
  }),
  message("Envoy's own headers", {
    request: get('X-Envoy-Retry-On: 5xx', 'X-Forwarded-Client-Cert: By=a'),
    differs: [sees('envoyHeaders', { 'app headers': 'Host: app' })],
  }),
  message('hop-by-hop headers', {
    request: get('Connection: keep-alive, Hop', 'Hop: 1', 'Keep-Alive: timeout=5', 'TE: gzip', 'Proxy-Connection: a'),
    response: withHeaders('Connection: keep-alive', 'Keep-Alive: timeout=5'),
    isExact: true,
    differs: [{ ...DATE, row: 'framing' }, ...ADDED],
  }),
  message('TE: trailers', { request: get('TE: trailers', 'Connection: TE') }),
  message('Proxy-Authorization and Max-Forwards', {
    request: ['TRACE / HTTP/1.1', 'Proxy-Authorization: Basic YTpi', 'Max-Forwards: 0'],
  }),
  message('90 headers with 50 kB', { request: get(...numbered(90, 540)), response: withHeaders(...numbered(90, 540)) }),
  message('200 response headers with 100 kB', { response: withHeaders(...numbered(200, 500)) }),
  message('200 request headers with 100 kB', {
    request: get(...numbered(200, 500)),
    differs: [{ ...rejected('gatewayLimits', 431), paths: ['API gateway'] }],
  }),
  message('a folded header', {
    request: get('Folded: a', ' b'),
    differs: [sees('spelling', { 'app headers': 'Host: app\nFolded: a b' })],
  }),
]

const STATUSES = [
  ...[
    '201 Created',
    '301 Moved Permanently',
    '401 Unauthorized',
    '418 Teapot',
    '429 Slow down',
    '299 Own',
    '599 Last',
  ].map((status) =>
    message(`status ${status}`, { response: responding(status, ['Location: /b', 'Content-Length: 1'], 'a') }),
  ),
  ...['500 Broken', '502 Bad Gateway', '503 Service Unavailable'].map((status) =>
    message(`status ${status}`, { response: responding(status, ['Retry-After: 1', 'Content-Length: 1'], 'a') }),
  ),
  message('an empty reason phrase', {
    response: responding('200 ', ['Content-Length: 0']),
    differs: [sees('spelling', { line: 'HTTP/1.1 200 OK' })],
  }),
  message('status 204', { response: responding('204 No Content', []) }),
  message('status 205', { response: responding('205 Reset Content', ['Content-Length: 0']) }),
  message('status 304 with a length', { response: responding('304 Not Modified', ['Etag: "1"', 'Content-Length: 9']) }),
  message('status 304 without a length', { response: responding('304 Not Modified', ['Etag: "1"']) }),
  message('100 Continue', { response: responding('100 Continue', []) + OK }),
  message('102 Processing', { response: responding('102 Processing', []) + OK }),
  message('103 Early Hints', { response: responding('103 Early Hints', ['Link: </a>; rel=preload']) + OK }),
  message('two interim responses', {
    response: responding('103 Early Hints', ['Link: </a>']) + responding('103 Early Hints', ['Link: </b>']) + OK,
    differs: [sees('interimResponses', { interim: 'HTTP/1.1 103 Early Hints\nLink: </a>' })],
  }),
  message('an unregistered interim response', {
    response: responding('150 Own', []) + OK,
    differs: [sees('interimResponses', { interim: '' })],
  }),
]

const FRAMING = [
  message('chunks and trailers', {
    request: ['POST / HTTP/1.1', CHUNKED, 'Trailer: Check-Sum'],
    body: '1;ext=1\r\na\r\nA\r\n0123456789\r\n0\r\nCheck-Sum: 7\r\n\r\n',
    response: responding('200 OK', [CHUNKED, 'Trailer: Check-Sum'], '2;ext\r\nok\r\n0\r\nCheck-Sum: 8\r\n\r\n'),
    shows: { trailers: 'Check-Sum: 8', 'app trailers': 'Check-Sum: 7' },
    differs: [sees('spelling', { trailers: 'check-sum: 8', 'app trailers': 'check-sum: 7' })],
  }),
  message('empty chunked bodies', {
    request: ['POST / HTTP/1.1', CHUNKED],
    body: '0\r\n\r\n',
    response: responding('200 OK', [CHUNKED], '0\r\n\r\n'),
  }),
  message('a response that ends with its connection', { response: responding('200 OK', [], 'ok'), closes: true }),
  message('a response in HTTP/1.0', {
    response: 'HTTP/1.0 200 OK\r\n\r\nok',
    closes: true,
    differs: [sees('version', { line: 'HTTP/1.1 200 OK' })],
  }),
  message('a compressed transfer coding', {
    request: ['POST / HTTP/1.1', 'Transfer-Encoding: gzip, chunked'],
    body: '1\r\na\r\n0\r\n\r\n',
    differs: [rejected('invalidMessages', 501)],
  }),
  message('a request with both a length and chunks', {
    request: ['POST / HTTP/1.1', 'Content-Length: 3', CHUNKED],
    body: '1\r\na\r\n0\r\n\r\n',
    differs: [rejected('invalidMessages', 400)],
  }),
  message('a response with both a length and chunks', {
    response: responding('200 OK', ['Content-Length: 3', CHUNKED], '1\r\na\r\n0\r\n\r\n'),
    differs: [
      sees('invalidMessages', { line: /^HTTP\/1.1 502/, headers: /^server: envoy/, body: ANY, 'app requests': 2 }),
    ],
  }),
]

export const MESSAGE_EXCHANGES: readonly Exchange[] = [...METHODS, ...TARGETS, ...HEADERS, ...STATUSES, ...FRAMING]
