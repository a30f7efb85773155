/**
 * The web interface at `/ui/`: files that `scripts/build-ui.mjs` has made, served as they are.
 *
 * Whatever below `/ui/` names no file gets the page, which reads its own address. It is told which datacenter it comes from, and
 * asks the API for all else with the user's token: there is nothing here that a token must protect.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { codeOf, HANSE_VERSION } from '#base'
import type { Endpoints } from '#endpoints'
import { ENTRY_KINDS } from '#mesh'
import { type Answer, type HeaderList, TEXT_TYPE } from './http/answer.ts'
import { gzipBytes, gzipHeaders } from './http/gzip.ts'
import type { ApiRequest } from './http/request.ts'
import { call, type Route } from './http/route.ts'

/** In a checkout and in a release alike. */
const BUILT = new URL('../../ui/built/', import.meta.url)
const PAGE = 'index.html'
/** Where the page has the facts of its server. */
const FACTS = '{{facts}}'

const TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
  woff2: 'font/woff2',
}

/** Headers by which a browser runs and loads only what this server has sent, and shows the page in no frame. */
const SAFE: HeaderList = [
  'Content-Security-Policy',
  "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self'; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'X-Content-Type-Options',
  'nosniff',
  'Referrer-Policy',
  'no-referrer',
  'Vary',
  'Accept-Encoding',
]
/** The names of files hold a hash of what is in them; the page names them, and is asked for each time. */
const FOR_EVER: HeaderList = ['Cache-Control', 'public, max-age=31536000, immutable']
const ASK_AGAIN: HeaderList = ['Cache-Control', 'no-cache']

interface File {
  readonly plain: Answer
  readonly zipped: Answer
}

export function uiRoutes(endpoints: Pick<Endpoints, 'datacenter' | 'primaryDatacenter' | 'acl'>): Route[] {
  let files: ReadonlyMap<string, File> | undefined
  const serve = (request: ApiRequest): Answer => {
    files ??= readFiles({
      datacenter: endpoints.datacenter,
      primaryDatacenter: endpoints.primaryDatacenter,
      accessControl: endpoints.acl.enabled,
      version: HANSE_VERSION,
      entryKinds: entryKinds(),
    })
    // A file that only an older page names is not found: answered with the page, it would be run as a script.
    const file = files.get(request.rest) ?? (request.rest.startsWith('assets/') ? undefined : files.get(PAGE))
    if (file === undefined) return notThere(files.has(PAGE))
    return /\bgzip\b/.test(request.header('accept-encoding') ?? '') ? file.zipped : file.plain
  }
  const toPage = call(() => ({ status: 307, headers: ['Location', '/ui/'], body: Buffer.alloc(0) }))
  const robots = call(() => ({ status: 200, headers: TEXT_TYPE, body: Buffer.from('User-agent: *\nDisallow: /\n') }))
  return [
    // Search engines are to keep out.
    { pattern: '/robots.txt', methods: { GET: robots }, refuses: 'nothing' },
    { pattern: '/', methods: { GET: toPage }, refuses: 'nothing' },
    { pattern: '/ui', methods: { GET: toPage }, refuses: 'nothing' },
    { pattern: '/ui/', methods: { GET: call(serve) }, refuses: 'nothing' },
  ]
}

/** What the forms for config entries need to know. */
function entryKinds(): object {
  const kinds = Object.entries(ENTRY_KINDS).map(([kind, { about, example, write }]) => [
    kind,
    { about, write, ...(example === undefined ? {} : { example: { Kind: kind, ...example } }) },
  ])
  return Object.fromEntries(kinds)
}

function notThere(isBuilt: boolean): Answer {
  const text = isBuilt ? 'No such file\n' : 'The web interface is not built in this checkout: run "npm run build"\n'
  return { status: 404, headers: [...TEXT_TYPE, ...SAFE], body: Buffer.from(text) }
}

/** Reads all files, each once as it is and once compressed. There are none where nothing was built. */
function readFiles(facts: object): ReadonlyMap<string, File> {
  const text = JSON.stringify(facts).replaceAll('&', '&amp;').replaceAll('"', '&quot;').replaceAll('<', '&lt;')
  return new Map(
    namesOf(BUILT).map((name): [string, File] => {
      const read = readFileSync(new URL(name, BUILT))
      const body = name === PAGE ? Buffer.from(read.toString().replace(FACTS, () => text)) : read
      const type = TYPES[name.slice(name.lastIndexOf('.') + 1)] ?? 'application/octet-stream'
      const headers = ['Content-Type', type, ...(name === PAGE ? ASK_AGAIN : FOR_EVER), ...SAFE]
      const zipped = { status: 200, headers: gzipHeaders(headers), body: gzipBytes(body) }
      return [name, { plain: { status: 200, headers, body }, zipped }]
    }),
  )
}

function namesOf(folder: URL): string[] {
  try {
    return readdirSync(folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => (entry.parentPath.endsWith('assets') ? `assets/${entry.name}` : entry.name))
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return []
    throw error
  }
}
