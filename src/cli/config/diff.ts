/**
 * `hanse config diff`: shows where the config entries that the datacenters apply differ.
 */
import { errorMessageOf, escapeLine, foldCase, HanseError, joinLines, SECOND_MS } from '#base'
import {
  type ApiResource,
  clientError,
  type HttpClient,
  lacksLocalEntries,
  nonNullList,
  PROXY_ACKNOWLEDGEMENTS_RESOURCE,
  type RequestOptions,
  readEffectiveEntries,
} from '#client'
import { configEntryName, type EffectiveEntry, encodeGoJson, isConfigEntryKind, string } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS, httpClientOptionsFromFlags } from '../api-flags.ts'
import type { Command, CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { resolveServiceArguments } from '../namespaces.ts'
import { withLocalAgentApi } from '../traffic/source.ts'
import {
  ConfigDifferences,
  clip,
  compareEntries,
  type DatacenterEntries,
  type DifferingEntry,
} from './compare-entries.ts'
import { KIND_FLAG } from './entry-name.ts'
import { describeOrigin } from './local.ts'

const STATUS = { equal: 0, different: 1, unknown: 2 } as const
const REQUEST_TIMEOUT_MS = 10 * SECOND_MS
const MAX_ENTRIES_PER_KIND = 100_000
const DATACENTERS = { path: '/v1/catalog/datacenters', kind: nonNullList(string) }
const CONSUL_AGENT = "the agent runs Consul, and shows only the federation's entries"

interface Selection {
  readonly kinds: readonly string[]
  readonly name: string
  readonly isAnonymous: boolean
}

/** Servers do not say that they have filtered a result for the anonymous token, as which they treat another's local one. */
function gapIn(headers: Readonly<Record<string, unknown>>, { isAnonymous }: Selection): string | undefined {
  if (headers['x-hanse-local-token'] !== undefined)
    return 'the token is local to another datacenter, so entries may be hidden: use a global token'
  const mayBeFiltered =
    headers['x-consul-results-filtered-by-acls'] === 'true' ||
    (isAnonymous && headers['x-consul-default-acl-policy'] === 'deny')
  return mayBeFiltered ? 'the token may not read all entries' : undefined
}

async function readDatacenter(agent: AgentApi, datacenter: string, selection: Selection): Promise<DatacenterEntries> {
  const { withoutOrigin } = await import('#mesh')
  const { kinds, name } = selection
  const isSelected = (each: string) => name === '' || foldCase(each) === foldCase(name)
  let gap: string | undefined
  let isConsulAgent = false
  const noting = (client: HttpClient) => ({
    async get<T>(resource: ApiResource<T>, options: RequestOptions = {}): Promise<T> {
      const response = await client
        .expect('GET', resource.path, { ...options, timeoutMs: REQUEST_TIMEOUT_MS })
        .catch((error: unknown) => {
          if (clientError.is(error, 'API_STATUS') && error.facts['statusCode'] === 404) isConsulAgent = true
          throw error
        })
      gap ??= gapIn(response.headers, selection)
      return client.decode(resource, response)
    },
  })
  const read = async (kind: string): Promise<readonly EffectiveEntry[]> => {
    const query = { dc: datacenter }
    const all = await agent
      .read(`failed to list ${kind}`, (client, options) => readEffectiveEntries(noting(client), kind, options), query)
      .catch((error: unknown) => {
        // An old Consul has no entries of a kind that it does not know.
        if (errorMessageOf(error).includes(`invalid config entry kind: ${kind}`)) return []
        throw error
      })
    const names = new Set(all.map(({ Entry }) => foldCase(configEntryName(Entry))))
    if (all.length > MAX_ENTRIES_PER_KIND || names.size < all.length || all.some(({ Entry }) => Entry.Kind !== kind))
      throw new Error(`its list of ${kind} is invalid or too long`)
    return all
      .filter(({ Entry }) => isSelected(configEntryName(Entry)))
      .map((each) => ({ ...each, Entry: withoutOrigin(each.Entry) }))
  }
  try {
    const entries = (await Promise.all(kinds.map(read))).flat()
    if (isConsulAgent) return { datacenter, entries, gap: CONSUL_AGENT }
    return { datacenter, entries, gap: name !== '' && entries.length === kinds.length ? undefined : gap }
  } catch (error) {
    return { datacenter, entries: [], gap: clip(errorMessageOf(error)) }
  }
}

async function compare(context: CommandContext, agent: AgentApi): Promise<ConfigDifferences> {
  const { LOCAL_KINDS } = await import('#mesh')
  const kind = context.flags.string('kind')
  const [name = ''] = await resolveServiceArguments(
    agent,
    'Error comparing',
    context.flags.list('name').slice(-1),
    true,
  )
  const { token = '', tokenSource } = httpClientOptionsFromFlags(context)
  const isAnonymous = ['', 'anonymous'].includes(tokenSource ? await tokenSource.get() : token)
  const selection = { kinds: kind ? [kind] : LOCAL_KINDS, name, isAnonymous }
  const doing = 'Error listing the datacenters'
  const Unknown: ConfigDifferences['Unknown'][number][] = []
  // The catalog forgets a datacenter that has been unreachable since the servers started.
  const expected = await agent.get(doing, PROXY_ACKNOWLEDGEMENTS_RESOURCE, { name, local: true, at: 1 }).then(
    ({ Datacenters }) => Datacenters ?? [],
    (error: unknown) => {
      const isOlder = error instanceof HanseError && lacksLocalEntries(error.cause)
      if (!isOlder) Unknown.push({ Datacenter: '*', Reason: clip(errorMessageOf(error)) })
      return []
    },
  )
  const Datacenters = [...new Set([...(await agent.get(doing, DATACENTERS)), ...expected])].sort()
  const all = await Promise.all(Datacenters.map((each) => readDatacenter(agent, each, selection)))
  context.signal.throwIfAborted()
  for (const { datacenter, gap } of all) if (gap !== undefined) Unknown.push({ Datacenter: datacenter, Reason: gap })
  return { Datacenters, Entries: compareEntries(all), Unknown }
}

async function findDifferences(context: CommandContext): Promise<ConfigDifferences> {
  const { flags } = context
  const kind = flags.string('kind')
  if (kind && !isConfigEntryKind(kind))
    throw cliError('FLAG_VALUE', { flag: 'kind', value: kind, wanted: 'a config entry kind' })
  let found = ConfigDifferences.of()
  await withLocalAgentApi(context, async (agent) => {
    found = await compare(context, agent)
    return 0
  })
  return found
}

function linesOf({ Kind, Name, Datacenters, Fields, HasMoreFields }: DifferingEntry): readonly string[] {
  const originOf = (place: DifferingEntry['Datacenters'][number]) =>
    place.Origin === 'none' ? 'no entry' : place.Origin === 'unknown' ? 'unknown' : describeOrigin(place)
  return [
    `${Kind}/${Name}`,
    ...Datacenters.map((each) => `  ${each.Datacenter}: ${originOf(each)}`),
    ...Fields.flatMap(({ Path, Values }) => [
      `  ${Path}`,
      ...Object.entries(Values).map(([datacenter, value]) => `    ${datacenter}: ${value || '(not set)'}`),
    ]),
    ...(HasMoreFields ? ['  Further fields differ.'] : []),
  ]
}

function pretty({ Datacenters, Entries, Unknown }: ConfigDifferences): string {
  const unknown = Unknown.map(
    ({ Datacenter, Reason }) => `Unknown in ${Datacenter === '*' ? 'further datacenters' : Datacenter}: ${Reason}`,
  )
  const blocks = [...Entries.map(linesOf), unknown].filter(({ length }) => length > 0)
  if (blocks.length === 0) return escapeLine(`No differences in ${Datacenters.join(', ')}.`)
  return blocks.map(joinLines).join('\n\n')
}

export const command: Command = {
  name: 'config diff',
  help: `Compares the config entries that the datacenters apply. For each entry that differs, shows its origin in every datacenter and
the differing fields. Without -kind, compares the kinds of which a datacenter can have its own entries.`,
  exits: {
    [STATUS.different]: 'an entry differs',
    [STATUS.unknown]: 'a datacenter did not respond, the token may not read all its entries, or the command failed',
  },
  flags: {
    ...HTTP_CLIENT_FLAGS,
    kind: KIND_FLAG,
    name: { kind: 'string', value: 'name', help: 'Compare only the entries with this name' },
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
  },
  async run(context) {
    const { flags, print, warn } = context
    try {
      const isJson = flags.choice('format', ['pretty', 'json']) === 'json'
      const found = await findDifferences(context)
      print(isJson ? encodeGoJson(ConfigDifferences.toJson(found), { indent: '    ' }) : pretty(found))
      return found.Unknown.length > 0 ? STATUS.unknown : found.Entries.length > 0 ? STATUS.different : STATUS.equal
    } catch (error) {
      // The usual status of a failure means a difference here.
      if (!(error instanceof HanseError) || context.signal.aborted) throw error
      warn(error.message)
      if (error.hint) warn(`hint: ${error.hint}`)
      return STATUS.unknown
    }
  },
}
