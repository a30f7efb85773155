/**
 * CNAME chasing for services and nodes whose address is a host name. The answer includes the host's addresses, because
 * stub resolvers do not follow aliases themselves.
 *
 * Names in our own domains are resolved locally, and other names through the recursors.
 */
import { type Random, shuffled } from '#base'
import { type DnsAddressResponse, encodeAddressQuery, parseAddressResponse } from './address-query.ts'
import { type DnsQuestion, type DnsRecord, type DnsWireName, RECORD_TYPE } from './message.ts'
import type { Recursor, RecursorSettings } from './recursor.ts'
import { type DnsAnswerGroup, type DnsLookupResult, FORWARD_TO_RECURSORS, toAnswerGroup } from './resolution.ts'

/** Maximum length of a CNAME chain within the domains that this server serves. The limit stops CNAME loops. */
export const MAX_CNAME_CHAIN_LENGTH = 3
/** Maximum host names resolved per answer. Further instances are returned without addresses. */
const MAX_HOSTS = 16

export interface DnsQueryContext {
  readonly address: string
  /** The ACL token for the query, if ACLs are enabled. */
  readonly token: string
  /** Aborted when the query is evicted because too many DNS queries are pending. */
  readonly signal: AbortSignal
  /** How many more CNAME records may be followed. */
  readonly aliasesLeft: number
}

export interface CnameResolverOptions {
  readonly random: Random
  readonly recursor: Pick<Recursor, 'query'>
  /** Resolves a name in one of our own domains. */
  readonly resolve: (
    question: DnsQuestion,
    queryContext: DnsQueryContext,
  ) => DnsLookupResult | Promise<DnsLookupResult> | 'foreign'
}

export class CnameResolver {
  readonly #options: CnameResolverOptions

  constructor(options: CnameResolverOptions) {
    this.#options = options
  }

  /** Adds the address records of the host names that an answer points to. */
  follow(
    question: DnsQuestion,
    found: DnsLookupResult,
    queryContext: DnsQueryContext,
    settings: RecursorSettings,
  ): DnsLookupResult | Promise<DnsLookupResult> {
    const look = (host: DnsWireName, type: number) =>
      this.#addresses(host, { ...question, type }, queryContext, settings)
    if (question.type === RECORD_TYPE.SRV) return withTargets(found, look)
    const aliases = found.units.filter(({ answer }) => answer.type === RECORD_TYPE.CNAME)
    if (aliases.length === 0) return found
    const others = found.units.filter(({ answer }) => answer.type !== RECORD_TYPE.CNAME)
    // A CNAME cannot coexist with other records (RFC 2181 §10.1), so instances with an IP address take precedence.
    if (others.some(({ answer }) => isAddress(answer))) return { ...found, units: others }
    const alias = aliases[this.#options.random.int(aliases.length)]
    if (alias === undefined || alias.answer.data.kind !== 'name') return found
    const named = (behind: readonly DnsRecord[]): DnsLookupResult => {
      const ttlSeconds = alias.answer.ttlSeconds
      const units = [alias, ...behind.map((each) => toAnswerGroup(withMaxTtl(each, ttlSeconds))), ...others]
      return { ...found, units, choice: 'no', sources: undefined }
    }
    const type = cnameTargetType(question.type)
    const behind = type === undefined ? undefined : look(alias.answer.data.name, type)
    if (behind !== undefined) return behind.then(named)
    return aliases.length === 1 ? found : named([])
  }

  /**
   * Resolves a host name. Returns undefined if the CNAME chain is too long, or if the name needs a recursor and none is
   * configured.
   */
  #addresses(
    host: DnsWireName,
    question: DnsQuestion,
    queryContext: DnsQueryContext,
    settings: RecursorSettings,
  ): Promise<readonly DnsRecord[]> | undefined {
    if (queryContext.aliasesLeft === 0) return undefined
    const further = { ...queryContext, aliasesLeft: queryContext.aliasesLeft - 1 }
    const found = this.#options.resolve({ ...question, labels: host.labels }, further)
    const recurse = () =>
      settings.recursors.length === 0 ? undefined : this.#recursorAddresses(host, question.type, queryContext, settings)
    if (found === 'foreign') return recurse()
    return Promise.resolve(found).then((known) =>
      known === FORWARD_TO_RECURSORS ? (recurse() ?? []) : this.#localAddresses(host, known),
    )
  }

  #localAddresses(host: DnsWireName, { units, choice }: DnsLookupResult): DnsRecord[] {
    const records = units.map(({ answer }) => ({ ...answer, name: answer.name ?? host }))
    const addresses = records.filter((each) => isAddress(each) || each.type === RECORD_TYPE.CNAME)
    return choice === 'any' ? shuffled(addresses, this.#options.random) : addresses
  }

  async #recursorAddresses(
    host: DnsWireName,
    type: number,
    { address, signal }: DnsQueryContext,
    settings: RecursorSettings,
  ): Promise<readonly DnsRecord[]> {
    const message = encodeAddressQuery(host, type)
    let records: readonly DnsRecord[] = []
    for (const transport of ['udp', 'tcp'] as const) {
      const answer = await this.#options.recursor.query(
        message,
        transport,
        { address, labels: host.labels, signal },
        settings,
      )
      const found = answer && addressesOf(answer)
      if (found === undefined) break
      records = found.records
      if (!found.truncated) break
    }
    return records
  }
}

/**
 * Parses a recursor's response. Returns undefined if the response is malformed; the DNS answer then lists the host name
 * without addresses.
 */
function addressesOf(answer: Buffer): DnsAddressResponse | undefined {
  try {
    return parseAddressResponse(answer)
  } catch {
    return undefined
  }
}

/** Adds addresses for each SRV target that has none yet. */
function withTargets(
  found: DnsLookupResult,
  look: (host: DnsWireName, type: number) => Promise<readonly DnsRecord[]> | undefined,
): DnsLookupResult | Promise<DnsLookupResult> {
  const hosts = new Map<string, Promise<readonly DnsRecord[]>>()
  for (const { answer, essential } of found.units) {
    if (answer.data.kind !== 'srv' || essential.length > 0 || hosts.size >= MAX_HOSTS) continue
    const { target } = answer.data
    const addresses = hosts.has(target.key) ? undefined : look(target, RECORD_TYPE.A)
    if (addresses !== undefined) hosts.set(target.key, addresses)
  }
  if (hosts.size === 0) return found
  const completed = found.units.map(async (unit): Promise<DnsAnswerGroup> => {
    const { data, ttlSeconds } = unit.answer
    const addresses = data.kind === 'srv' ? await hosts.get(data.target.key) : undefined
    if (addresses === undefined) return unit
    return { ...unit, extra: [...addresses.map((each) => withMaxTtl(each, ttlSeconds)), ...unit.extra] }
  })
  return Promise.all(completed).then((units) => ({ ...found, units, sources: undefined }))
}

/**
 * Returns the record type (A or AAAA) to look up for a CNAME's target, given the query type. Returns undefined if the
 * query type needs no addresses.
 */
function cnameTargetType(type: number): number | undefined {
  if (type === RECORD_TYPE.AAAA) return RECORD_TYPE.AAAA
  return type === RECORD_TYPE.A || type === RECORD_TYPE.ANY || type === RECORD_TYPE.TXT ? RECORD_TYPE.A : undefined
}

function isAddress({ type }: DnsRecord): boolean {
  return type === RECORD_TYPE.A || type === RECORD_TYPE.AAAA
}

/** Caps a record's TTL at `ttlSeconds`, the TTL of the CNAME or SRV record whose target was resolved. */
function withMaxTtl(record: DnsRecord, ttlSeconds: number): DnsRecord {
  return { ...record, ttlSeconds: Math.min(record.ttlSeconds, ttlSeconds) }
}
