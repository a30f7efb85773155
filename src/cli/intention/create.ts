/**
 * `hanse intention create`: creates intentions from arguments or from files.
 */
import { foldCase, splitPeerSource } from '#base'
import { INTENTIONS_RESOURCE, isOwnEntry } from '#client'
import { findRepeatedKeys, Intention, ServiceIntentions } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, Flags } from '../command.ts'
import { effectOfIntention, namedCallers } from '../config/changed-sources.ts'
import { configEntryApiPath } from '../config/entry-name.ts'
import {
  bodyOfFailure,
  findAppliedEntry,
  finishChanges,
  isMissingEntry,
  LOCAL_FLAG,
  withLocalHints,
} from '../config/local.ts'
import { requireLastingIntention } from '../config/owned-entries.ts'
import { type Change, WAIT_EXITS, WAIT_FLAGS, waitTimeoutMs } from '../connect/acknowledgements.ts'
import { readHclOrJsonFile } from '../entry-text.ts'
import { cliError } from '../errors.ts'
import { resolveServiceArguments } from '../namespaces.ts'
import { primaryDatacenterReadParams } from '../read-modify-write.ts'
import { createLocally } from './local.ts'
import {
  EXACT_INTENTION_PATH,
  formatIntention,
  parseSourceAndDestination,
  requireSourceDatacenterSupport,
  SOURCE_DATACENTER_FLAG,
  sourceOf,
} from './names.ts'

/** Fields that `bodyOf()` leaves out. Without them, an intention would apply to other callers. */
const UNSENT_RESTRICTIONS = ['SourceSamenessGroup', 'JWT'] as const
/** Also left out. Servers accept only the values that include the default namespace or partition. */
const UNSENT_SCOPES = ['SourceNS', 'DestinationNS', 'SourcePartition', 'DestinationPartition'] as const

/** Returns the intention action that the flags select. @throws ARGUMENTS if both -allow and -deny are set */
function actionOf(flags: Flags): string {
  if (flags.bool('allow') && flags.bool('deny')) {
    throw cliError('ARGUMENTS', { message: 'Only one of -allow or -deny may be specified' })
  }
  return flags.bool('deny') ? 'deny' : 'allow'
}

/**
 * Returns the intentions to create, from the arguments or from files.
 * @throws ARGUMENTS, FLAG_VALUE; REQUEST_FAILED if a file does not contain an intention
 */
async function intentionsOf(context: CommandContext): Promise<{ intentions: Intention[]; repeatedKeys: string[] }> {
  const { flags, args } = context
  const shared = {
    Action: actionOf(flags),
    SourceType: 'consul',
    Meta: flags.has('meta') ? Object.fromEntries(flags.pairs('meta')) : null,
  }
  const SourceDatacenter = (flags.string('source-datacenter') ?? '').toLowerCase()
  if (!flags.bool('file')) {
    const { source, destination } = parseSourceAndDestination(args)
    const intention = Intention.of({ ...shared, SourceName: source, SourceDatacenter, DestinationName: destination })
    return { intentions: [intention], repeatedKeys: [] }
  }
  if (SourceDatacenter !== '') {
    throw cliError('ARGUMENTS', {
      message: 'Cannot use -source-datacenter with -file: set SourceDatacenter in the files instead',
    })
  }
  if (args.length === 0) throw cliError('ARGUMENTS', { message: '-file requires at least one FILE argument' })
  const intentions: Intention[] = []
  const repeatedKeys: string[] = []
  for (const file of args) {
    const doing = `Error reading intention from "${file}"`
    const text = await readHclOrJsonFile(file, doing, context)
    repeatedKeys.push(...findRepeatedKeys(text, Intention))
    try {
      const intention = Intention.fromJson(text, '', { unknownKeys: 'refuse' })
      const unsent = UNSENT_RESTRICTIONS.find((field) => intention[field])
      if (unsent)
        throw cliError('ARGUMENTS', { message: `this command cannot set ${unsent}: use "hanse config write"` })
      const scope = UNSENT_SCOPES.find((field) => !['', 'default', '*'].includes(intention[field]))
      if (scope) {
        const message = `${scope} must be "default": Hanse has no partitions, and a namespace is part of the service name, as in "shop_api"`
        throw cliError('ARGUMENTS', { message })
      }
      intentions.push(intention)
    } catch (error) {
      const reason = error instanceof Error ? error.message : 'not a valid intention'
      throw cliError('REQUEST_FAILED', { doing, reason, hint: '' }, error)
    }
  }
  return { intentions, repeatedKeys }
}

const errorPrefixOf = (intention: Intention): string => `Error creating intention "${formatIntention(intention)}"`

/** Converts a source or destination written as `<namespace>/<service>` to its catalog name, such as `prod_api`. */
async function qualified(agent: AgentApi, given: Intention): Promise<Intention> {
  const doing = errorPrefixOf(given)
  const names = [given.SourceName, given.DestinationName]
  const [source = '', DestinationName = ''] = await resolveServiceArguments(agent, doing, names, true)
  const { peer: SourcePeer, name: SourceName } = splitPeerSource(source)
  return { ...given, SourcePeer, SourceName, DestinationName }
}

/** Returns the request body, without the fields that the server sets. */
function bodyOf(intention: Intention): object {
  const { SourceName, SourceDatacenter, DestinationName, SourceType, Action, Meta, Description, Permissions } =
    intention
  const callers = { SourceName, SourceDatacenter, DestinationName, SourceType }
  return Intention.toJson(Intention.of({ ...callers, Action, Meta, Description, Permissions })) as object
}

/** Returns at least the federation's intentions for a destination. The primary's list has its own entry instead. */
async function federationIntentions(agent: AgentApi, doing: string, name: string): Promise<readonly Intention[]> {
  const [named, query] = [{ kind: 'service-intentions', name }, await primaryDatacenterReadParams(agent)]
  const listed = await agent.get(doing, INTENTIONS_RESOURCE, query)
  const applied = await findAppliedEntry(agent, named, query).catch(() => undefined)
  if (!applied || !isOwnEntry(applied)) return listed
  const entry = await agent
    .get(doing, { path: configEntryApiPath(named), kind: ServiceIntentions }, query)
    .catch((error: unknown) => {
      if (!isMissingEntry(error)) throw error
    })
  return (entry?.Sources ?? []).flatMap((source) => {
    if (!source) return []
    const {
      Name: SourceName,
      Datacenter: SourceDatacenter,
      Peer: SourcePeer,
      LegacyID: ID,
      Action,
      Permissions,
    } = source
    return Intention.of({ ID, SourceName, SourceDatacenter, SourcePeer, DestinationName: name, Action, Permissions })
  })
}

/** Looks up the intention with the same source and destination in the primary, because a secondary may not have it yet. */
async function findExisting(agent: AgentApi, doing: string, intention: Intention): Promise<Intention | undefined> {
  const { SourceName, SourceDatacenter, DestinationName } = intention
  return (await federationIntentions(agent, doing, DestinationName)).find(
    (each) =>
      foldCase(each.SourceName) === foldCase(SourceName) &&
      each.SourceDatacenter === SourceDatacenter.toLowerCase() &&
      foldCase(each.DestinationName) === foldCase(DestinationName) &&
      each.SourcePeer === intention.SourcePeer,
  )
}

/** Writes an intention that has no ID. */
async function putByName(agent: AgentApi, doing: string, intention: Intention): Promise<void> {
  const { SourceDatacenter, DestinationName } = intention
  const ofDatacenter = SourceDatacenter === '' ? {} : { 'source-datacenter': SourceDatacenter }
  const query = { source: sourceOf(intention), destination: DestinationName, ...ofDatacenter }
  await agent.send(doing, 'PUT', EXACT_INTENTION_PATH, { query, body: bodyOf(intention) })
}

/**
 * Replaces the existing intention with the same source and destination, if there is one. All fields are overwritten, so
 * no check-and-set is needed.
 *
 * @returns the replaced intention
 */
async function replace(agent: AgentApi, doing: string, intention: Intention): Promise<Intention | undefined> {
  const old = await findExisting(agent, `${doing}: failed to look up the intention to replace`, intention)
  if (!old) return undefined
  if (old.ID === '' || old.SourcePeer !== '') await putByName(agent, doing, intention)
  else await agent.send(doing, 'PUT', `${INTENTIONS_RESOURCE.path}/${old.ID}`, { body: bodyOf(intention) })
  return old
}

/** Adds an intention with an ID, as Consul's CLI does. The servers refuse that for an entry whose sources have none. */
async function add(agent: AgentApi, doing: string, intention: Intention): Promise<void> {
  try {
    // Consul's API for intentions with an ID knows no peers.
    if (intention.SourcePeer === '') {
      await agent.send(doing, 'POST', INTENTIONS_RESOURCE.path, { body: bodyOf(intention) })
      return
    }
  } catch (error) {
    if (!bodyOfFailure(error, 500)?.includes('cannot use legacy intention API')) throw error
  }
  if (Object.keys(intention.Meta ?? {}).length > 0) {
    const reason = 'the intentions of this destination were written as a config entry, whose sources have no metadata'
    throw cliError('REQUEST_FAILED', { doing, reason, hint: 'leave out the metadata' })
  }
  if (await findExisting(agent, doing, intention)) {
    const reason = 'an intention with this source and destination already exists'
    throw cliError('REQUEST_FAILED', { doing, reason, hint: 'add -replace' })
  }
  await putByName(agent, doing, intention)
}

/** Writes an intention to the federation's entry. */
async function create(
  { flags }: CommandContext,
  agent: AgentApi,
  doing: string,
  intention: Intention,
): Promise<Change['effect']> {
  const { SourceDatacenter } = intention
  if (SourceDatacenter !== '') await requireSourceDatacenterSupport(agent, doing, SourceDatacenter)
  const replaced = flags.bool('replace') ? await replace(agent, doing, intention) : undefined
  if (!replaced) await add(agent, doing, intention)
  return effectOfIntention(intention, replaced)
}

export const command: Command = {
  name: 'intention create',
  usage: 'SOURCE DESTINATION',
  help: 'Creates an intention that allows or denies calls from SOURCE to DESTINATION. "*" matches all services, and "NAMESPACE/*" matches all services in a namespace. "peer:PEER/SOURCE" is a service of a cluster peer. With -file, reads the intentions from files. With -local, this datacenter gets its own copy of the intentions for DESTINATION, and only that changes.',
  args: [0, Number.POSITIVE_INFINITY],
  exits: WAIT_EXITS,
  flags: {
    ...API_FLAGS,
    ...WAIT_FLAGS,
    ...SOURCE_DATACENTER_FLAG,
    ...LOCAL_FLAG,
    allow: { kind: 'bool', help: 'Allow the calls (default)' },
    deny: { kind: 'bool', help: 'Deny the calls' },
    file: { kind: 'bool', help: 'Treat the arguments as JSON or HCL files, each containing one intention' },
    meta: { kind: 'list', value: 'key=value', help: 'Metadata; repeatable' },
    replace: { kind: 'bool', help: 'Replace an existing intention with the same source and destination' },
  },
  async run(context) {
    const { flags, print } = context
    const timeoutMs = waitTimeoutMs(flags)
    const { intentions, repeatedKeys } = await intentionsOf(context)
    return withAgentApi(context, async (agent) => {
      agent.reportRepeatedKeys(repeatedKeys)
      const changes: Change[] = []
      const all = flags.bool('file') ? intentions : await Promise.all(intentions.map((each) => qualified(agent, each)))
      // All are checked first, so that a refusal changes nothing.
      for (const intention of all) await requireLastingIntention(context, agent, errorPrefixOf(intention), intention)
      for (const intention of all) {
        const doing = errorPrefixOf(intention)
        const write = flags.bool('local') ? createLocally : create
        const effect = await withLocalHints(flags, 'service-intentions', () => write(context, agent, doing, intention))
        print(`Created: ${formatIntention(intention)}`)
        const callers = intention.Action === 'deny' || intention.SourcePeer !== '' ? [] : [intention.SourceName]
        changes.push({
          kind: 'service-intentions',
          name: intention.DestinationName,
          callers,
          sources: [sourceOf(intention)],
          sourceDatacenter: intention.SourceDatacenter,
          denied:
            intention.Action === 'deny'
              ? namedCallers([
                  { Name: intention.SourceName, Datacenter: intention.SourceDatacenter, Peer: intention.SourcePeer },
                ])
              : [],
          effect,
        })
      }
      return finishChanges(context, agent, changes, timeoutMs)
    })
  },
}
