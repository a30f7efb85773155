/**
 * HTTP/1.1 exchanges with real programs at both ends: curl, Python, Node.js and nginx.
 */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { findFreePorts } from '#local'
import { eventually } from '../../support/eventually.ts'
import { type Application, type Exchange, inProcess, LOOPBACK, type Observation } from './exchange.ts'
import { LARGE } from './http1-streams.ts'

const PYTHON_PROGRAMS = fileURLToPath(new URL('programs.py', import.meta.url))
const md5 = (bytes: Buffer) => createHash('md5').update(bytes).digest('hex')
const DIGEST = md5(LARGE)

const NODE = inProcess(
  'node',
  'http',
  createServer(async (incoming, response) => {
    const { url, rawHeaders } = incoming
    if (url === '/large') return void response.end(LARGE)
    if (url === '/refuse') return void response.writeHead(413).end('no')
    if (url === '/hints') response.writeEarlyHints({ link: '</a>; rel=preload' })
    const body = await buffer(incoming).catch(() => Buffer.alloc(0))
    response.writeHead(200, 'Fine', { 'X-ETag': '1' })
    response.end(`${md5(body)} ${rawHeaders.filter((name) => /soap/i.test(name))}`)
  }).on('checkContinue', ({ url }, response) =>
    url === '/moved' ? response.writeHead(307, { Location: '/refuse' }).end() : response.writeHead(401).end(),
  ),
)

const PYTHON: Application = {
  name: 'python',
  protocol: 'http',
  start: (port, { programs }) =>
    programs.start('Python', ['python3', PYTHON_PROGRAMS, 'serve', `${port}`]).says('listening'),
}

/** nginx serves files, and at this port it is a reverse proxy with its default HTTP/1.0, for the port in the path. */
let proxyPort = 0
let largeFile = ''

const NGINX: Application = {
  name: 'nginx',
  protocol: 'http',
  async start(port, { root, programs }) {
    const folder = join(root, 'nginx')
    mkdirSync(folder)
    largeFile = join(folder, 'large')
    writeFileSync(largeFile, LARGE)
    writeFileSync(join(folder, 'page.html'), '0123456789'.repeat(100))
    ;[proxyPort = 0] = await findFreePorts(1)
    const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
    const config = `daemon off; master_process off; pid pid; error_log stderr; events {}
      http {
        access_log off; ${temporary.join(' ')}
        server { listen ${LOOPBACK}:${port}; root .; gzip on; types { text/html html; } }
        server {
          listen ${LOOPBACK}:${proxyPort}; proxy_buffering off;
          location ~ ^/(\\d+)(/.*) { proxy_pass http://${LOOPBACK}:$1$2; }
        }
      }`
    writeFileSync(join(folder, 'nginx.conf'), config)
    programs.start('nginx', ['nginx', '-e', 'stderr', '-p', folder, '-c', 'nginx.conf'])
    await eventually('nginx listens', () => fetch(`http://${LOOPBACK}:${port}/page.html`, { method: 'HEAD' }))
  },
}

const run = (program: string, args: readonly string[]) =>
  new Promise<{ code: string | number; output: Buffer; errors: string }>((resolve) =>
    execFile(program, args, { encoding: 'buffer', maxBuffer: 2 * LARGE.length }, (error, output, errors) =>
      resolve({ code: error?.code ?? 0, output, errors: String(errors) }),
    ),
  )

const REPORT =
  '%{stderr}%{http_code}\n%{size_upload}\n%header{server}\n%header{content-range}\n%header{content-encoding}'

async function curl(port: number, path: string, ...flags: readonly string[]): Promise<Observation> {
  const { code, output, errors } = await run('curl', [
    '-s',
    '-w',
    REPORT,
    ...flags,
    `http://${LOOPBACK}:${port}${path}`,
  ])
  const [status, sent, server, range, encoding] = errors.split('\n')
  // nginx numbers the boundaries of its multipart responses.
  const body = output.length > 500 ? md5(output) : String(output).replace(/--\d+/g, '--')
  return { code, status, sent, server, range, encoding, body }
}

async function python(client: string, port: number): Promise<Observation> {
  const { output, errors } = await run('python3', [PYTHON_PROGRAMS, client, `${port}`])
  return errors ? { errors } : JSON.parse(String(output))
}

const exchange = (
  name: string,
  application: Application,
  call: Exchange['run'],
  shows: Exchange['shows'],
  rest: Pick<Exchange, 'differs' | 'isLong'> = {},
): Exchange => ({ name: `${name}, to ${application.name}`, application, run: call, shows, ...rest })

const fromNginx = (name: string, flags: readonly string[], shows: Exchange['shows'], path = '/page.html') =>
  exchange(`curl: ${name}`, NGINX, (port) => curl(port, path, ...flags), { code: 0, server: /^nginx/, ...shows })

/** Lists the distinct results of several attempts, so that a race shows. */
const repeated =
  (call: Exchange['run'], count = 3) =>
  async (port: number) => {
    const results = []
    for (let times = 0; times < count; times++) results.push((await call(port))['status'])
    return { statuses: [...new Set(results)].sort().join() }
  }

/** The proxy closes the connection right after the response, so the client's next write races with its read. */
const RACE: Pick<Exchange, 'differs'> = {
  differs: [
    { row: 'earlyResponses', sees: { statuses: /^(413|413,connection error|connection error)$/ }, isOptional: true },
  ],
}

const nodeUpload = (port: number) =>
  new Promise<Observation>((resolve) => {
    const outgoing = request(
      { host: LOOPBACK, port, method: 'POST', path: '/refuse', agent: false },
      ({ statusCode }) => {
        resolve({ status: statusCode })
        outgoing.destroy()
      },
    )
    outgoing.on('error', () => resolve({ status: 'connection error' })).end(LARGE)
  })

const TO_NGINX = [
  fromNginx('a range', ['-r', '2-5'], { status: '206', body: '2345', range: 'bytes 2-5/1000' }),
  fromNginx('two ranges', ['-r', '0-1,-2'], { status: '206', body: /01.*89/s }),
  fromNginx('a range beyond the end', ['-r', '5000-'], { status: '416' }),
  fromNginx(
    'a resumed download',
    ['-r', '1000000-'],
    { status: '206', body: md5(LARGE.subarray(1_000_000)) },
    '/large',
  ),
  fromNginx('a conditional request', ['-H', 'If-None-Match: *'], { status: '304' }),
  fromNginx('a compressed page', ['--compressed'], { status: '200', encoding: 'gzip' }),
  fromNginx('HEAD', ['-I', '-o', '/dev/null'], { status: '200' }),
  fromNginx('HTTP/1.0', ['-0'], { status: '200' }),
  fromNginx('an offer of h2c', ['--http2'], { status: '200' }),
  exchange(
    'curl: a large upload that is refused before it starts',
    NGINX,
    (port) => curl(port, '/page.html', '-T', largeFile, '--expect100-timeout', '30'),
    { status: '413', sent: '0' },
  ),
  exchange(
    'curl: a large upload that is refused after it has started',
    NGINX,
    repeated(async (port) => {
      const { code, status } = await curl(port, '/page.html', '-T', largeFile, '-H', 'Expect:')
      return { status: code === 0 ? status : 'connection error' }
    }),
    { statuses: '413' },
    RACE,
  ),
  exchange(
    'Python: a large upload that is refused',
    NGINX,
    repeated((port) => python('refused_upload', port), 1),
    { statuses: '413' },
    RACE,
  ),
  exchange(
    'nginx as a proxy: a slow download',
    NGINX,
    (port) => curl(proxyPort, `/${port}/large`, '--limit-rate', '2M'),
    { code: 0, body: DIGEST },
    { isLong: true },
  ),
  exchange('nginx as a proxy: a download', NGINX, (port) => curl(proxyPort, `/${port}/large`), { body: DIGEST }),
]

const TO_NODE = [
  exchange('Python: a slow download', NODE, (port) => python('slow_download', port), { digest: DIGEST }),
  exchange('Python: a chunked upload', NODE, (port) => python('chunked_upload', port), {
    reason: 'Fine',
    body: / SOAPAction$/,
    names: 'X-ETag',
  }),
  exchange('Node.js: a large upload that is refused', NODE, repeated(nodeUpload), { statuses: '413' }, RACE),
  exchange(
    'Node.js: fetch with a streamed upload',
    NODE,
    async (port) => {
      const body = new Blob([LARGE]).stream()
      const response = await fetch(`http://${LOOPBACK}:${port}/`, { method: 'POST', body, duplex: 'half' })
      return { reason: response.statusText, body: await response.text() }
    },
    { reason: 'Fine', body: `${DIGEST} ` },
  ),
  exchange(
    'curl: early hints',
    NODE,
    async (port) => ({ hinted: /103 Early Hints\r\nLink/.test(`${(await curl(port, '/hints', '-i'))['body']}`) }),
    { hinted: true },
  ),
  exchange(
    'curl: an upload that is redirected and then refused',
    NODE,
    (port) => curl(port, '/moved', '-L', '-d', 'body', '-H', 'Expect: 100-continue', '--expect100-timeout', '30'),
    { status: '401', sent: '0' },
  ),
]

const TO_PYTHON = [
  exchange('curl: a large response that ends with its connection', PYTHON, (port) => curl(port, '/20000000'), {
    code: 0,
    server: /Python/,
    body: md5(Buffer.alloc(20_000_000, 'x')),
  }),
  exchange(
    'curl: an upload with Expect, which the server ignores',
    PYTHON,
    (port) =>
      curl(port, '/', '-d', 'body', '-H', 'Expect: 100-continue', '-H', 'SOAPAction: a', '--expect100-timeout', '0.2'),
    { status: '201', body: "4 100-continue ['SOAPAction']" },
  ),
]

export const PROGRAM_EXCHANGES: readonly Exchange[] = [...TO_NODE, ...TO_NGINX, ...TO_PYTHON]
