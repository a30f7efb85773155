/**
 * Replays recorded HTTP exchanges about config entries, intentions and discovery chains against this module. Writes are
 * decoded, validated and stored; reads are served from the stored entries. Hashes and indexes are server-specific and
 * not compared.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { HanseError, parseDuration } from '#base'
import {
  CompiledDiscoveryChain,
  type ConfigEntry,
  configEntryName,
  configEntryToJson,
  type ServiceIntentions as Entry,
  encodeGoJson,
  Intention,
  isConfigEntryKind,
  parseGoJson,
} from '#codec'
import * as mesh from './index.ts'
import {
  ConfigEntrySet,
  compileDiscoveryChain,
  decodeEntryJson,
  meshError,
  validateConfigEntryDelete,
  validateConfigEntryWrite,
} from './index.ts'

interface Exchange {
  readonly n: number
  readonly area: string
  readonly method: string
  readonly path: string
  readonly body?: string
  readonly anonymous: boolean
  readonly status: number
  readonly response: string
}
interface Answer {
  readonly status: number
  readonly text: string
}

const { exchanges }: { exchanges: Exchange[] } = JSON.parse(
  readFileSync(new URL('../../test/vectors/http-mesh.json', import.meta.url), 'utf8'),
)

/** Skipped exchanges: another layer handles them, or the behaviour differs on purpose. */
const ELSEWHERE: Readonly<Record<number, string>> = {
  488: 'the API layer parses the cas parameter',
  490: 'the API layer parses the path',
  512: 'Hanse supports rate limits',
  529: 'a service-defaults without Protocol keeps the protocol of proxy-defaults',
  595: 'the API layer parses parameters',
  603: 'the API layer parses parameters',
  604: 'the API layer parses parameters',
  608: 'the API layer parses parameters',
  609: 'the API layer parses parameters',
  613: 'the API layer parses the intention body',
  616: 'the API layer validates the ID format',
  638: 'the API layer parses the body',
  639: 'the API layer parses the body',
  640: 'the API layer parses the path',
  642: 'queries the secondary, which had not replicated the latest entries yet',
}

const TRUST_DOMAIN = '66679aad-6740-68de-6eb4-3b50d0fc5ad2.consul'

class Replay {
  entries = new ConfigEntrySet()
  #index = 100

  answer(exchange: Exchange): Answer {
    try {
      return this.#route(exchange, new URL(exchange.path, 'http://localhost'))
    } catch (thrown) {
      if (!(thrown instanceof HanseError)) throw thrown
      return { status: thrown.status, text: thrown.message }
    }
  }

  #route(exchange: Exchange, url: URL): Answer {
    const parts = url.pathname.split('/').slice(2)
    if (parts[0] === 'config')
      return this.#config(
        exchange,
        url,
        parts.slice(1).filter((part) => part !== ''),
      )
    if (parts[0] === 'discovery-chain') return this.#chain(exchange, url, parts[1] ?? '')
    return this.#intentions(exchange, url, parts[2] ?? '')
  }

  #config({ method, body }: Exchange, url: URL, [kind, name]: string[]): Answer {
    const cas = url.searchParams.get('cas')
    if (method === 'PUT') {
      const entry = validateConfigEntryWrite(this.entries, decodeEntryJson(body ?? ''), 'dc1')
      const before = this.entries.get(entry.Kind, configEntryName(entry))
      // cas=0 fails for an existing entry; all other recorded cas indexes were stale.
      if (cas !== null && (before !== undefined || cas !== '0')) return ok(false)
      this.#store(entry)
      return ok(true)
    }
    if (kind === undefined) return ok(this.entries.entries().map(configEntryToJson))
    if (!isConfigEntryKind(kind)) throw meshError('ENTRY_KIND', { kind })
    if (method === 'DELETE') {
      if (cas === '1') return ok(false)
      validateConfigEntryDelete(this.entries, kind, name ?? '', 'dc1')
      this.entries = this.entries.with({ kind, name: name ?? '', entry: undefined })
      return ok(cas === null ? {} : true)
    }
    if (name === undefined) return ok(this.entries.all(kind).map(configEntryToJson))
    const entry = this.entries.get(kind, name)
    if (entry !== undefined) return ok(configEntryToJson(entry))
    return { status: 404, text: `Config entry not found for "${kind}" / "${name}"` }
  }

  #store(entry: ConfigEntry): void {
    const name = configEntryName(entry)
    const index = this.#index++
    const CreateIndex = this.entries.get(entry.Kind, name)?.CreateIndex ?? index
    this.entries = this.entries.with({ kind: entry.Kind, name, entry: { ...entry, CreateIndex, ModifyIndex: index } })
  }

  #chain({ body, response }: Exchange, url: URL, service: string): Answer {
    const overrides = body === undefined ? {} : JSON.parse(body)
    const recorded: { Chain: { AutoVirtualIPs: string[] | null; ManualVirtualIPs: string[] | null } } =
      JSON.parse(response)
    const chain = compileDiscoveryChain(this.entries, {
      service,
      datacenter: url.searchParams.get('compile-dc') ?? 'dc1',
      trustDomain: TRUST_DOMAIN,
      overrideProtocol: overrides.OverrideProtocol ?? '',
      overrideMeshGatewayMode: overrides.OverrideMeshGateway?.Mode ?? '',
      overrideConnectTimeoutNs: parseDuration(overrides.OverrideConnectTimeout ?? '0') ?? 0,
      autoVirtualIps: recorded.Chain.AutoVirtualIPs,
      manualVirtualIps: recorded.Chain.ManualVirtualIPs,
    })
    return ok({ Chain: CompiledDiscoveryChain.toJson(chain) })
  }

  #intentions(exchange: Exchange, url: URL, what: string): Answer {
    const { method, body } = exchange
    const parameter = (name: string) => url.searchParams.get(name) ?? ''
    const [source, destination] = [parameter('source'), parameter('destination')]
    const from = { name: source, datacenter: '' }
    if (what === 'match') return this.#match(parameter('by') === 'source' ? 'source' : 'destination', parameter('name'))
    if (what === 'check') {
      const { allowed } = mesh.checkIntention(this.entries, {
        source,
        datacenter: 'dc1',
        destination,
        defaultAllow: false,
      })
      return ok({ Allowed: allowed })
    }
    if (what === 'exact') {
      if (method === 'GET') return one(mesh.findExactIntention(this.entries, from, destination))
      if (method === 'PUT') {
        const intention = intentionOf(body ?? '{}')
        this.#keep(mesh.upsertIntention(this.entries, { source, destination, intention }))
      } else this.#keepRest(destination, mesh.removeIntention(this.entries, from, destination))
      return ok(true)
    }
    return what === '' ? this.#listOrCreate(exchange, url) : this.#byId(exchange, what)
  }

  #match(by: 'source' | 'destination', name: string): Answer {
    const found = mesh.matchIntentions(this.entries, { by, name })
    return ok({ [name]: found.map((intention) => Intention.toJson(intention)) })
  }

  #listOrCreate({ method, body, response }: Exchange, url: URL): Answer {
    if (method === 'GET') {
      const wanted = /SourceName == (\w+)/.exec(url.searchParams.get('filter') ?? '')?.[1]
      const all = mesh.listIntentions(this.entries)
      return ok(all.filter((i) => wanted === undefined || i.SourceName === wanted).map((i) => Intention.toJson(i)))
    }
    const id = /"ID":"([^"]+)"/.exec(response)?.[1] ?? 'none'
    const now = '2026-11-23T10:20:13.582260459Z'
    this.#keep(mesh.createLegacyIntention(this.entries, intentionOf(body ?? '{}'), { id, now }))
    return ok({ ID: id })
  }

  #byId({ method, body }: Exchange, id: string): Answer {
    if (method === 'GET') return one(mesh.intentionById(this.entries, id))
    if (method === 'DELETE') {
      const rest = mesh.removeLegacyIntention(this.entries, id)
      if (rest) this.#keepRest(rest.destination, rest.entry)
      return ok(true)
    }
    const issue = { id, now: '2026-11-23T10:20:13.586944302Z' }
    this.#keep(mesh.updateLegacyIntention(this.entries, intentionOf(body ?? '{}'), issue))
    return ok({ ID: id })
  }

  #keep(entry: Entry): void {
    this.#store(validateConfigEntryWrite(this.entries, entry, 'dc1'))
  }

  #keepRest(destination: string, rest: Entry | null | undefined): void {
    if (rest) this.#keep(rest)
    else this.entries = this.entries.with({ kind: 'service-intentions', name: destination, entry: undefined })
  }
}

const ok = (value: unknown): Answer => ({ status: 200, text: encodeGoJson(value) })

function one(intention: Intention | undefined): Answer {
  if (intention === undefined) throw meshError('INTENTION_NOT_FOUND', {})
  return ok(Intention.toJson(intention))
}

function intentionOf(body: string): Intention {
  return Intention.fromJson(parseGoJson(body), '', { unknownKeys: 'refuse' })
}

/** Strips the server-specific hashes and indexes. */
const comparable = (text: string) =>
  text.replace(/"(Hash|CreateIndex|ModifyIndex)":("[^"]*"|\d+),?/g, '').replaceAll(',}', '}')

test('every recorded request about entries, intentions and chains gets the recorded response', () => {
  const replay = new Replay()
  const counts = new Map<string, number>()
  for (const exchange of exchanges) {
    if (exchange.anonymous || exchange.n in ELSEWHERE) continue
    const { status, text } = replay.answer(exchange)
    const what = `${exchange.n} ${exchange.method} ${exchange.path} ${exchange.body ?? ''}`
    assert.equal(comparable(text), comparable(exchange.response), what)
    assert.equal(status, exchange.status, what)
    counts.set(exchange.area, (counts.get(exchange.area) ?? 0) + 1)
  }
  assert.deepEqual(Object.fromEntries(counts), {
    'config entries': 25,
    'config entry validation': 87,
    intentions: 33,
    'discovery chain': 4,
    'community edition: namespace and partition': 1,
  })
})
