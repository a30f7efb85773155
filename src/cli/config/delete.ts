/**
 * `hanse config delete`: deletes a config entry.
 */
import { escapeLine } from '#base'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext } from '../command.ts'
import { awaitChanges, WAIT_EXITS, WAIT_FLAGS, waitTimeoutMs } from '../connect/acknowledgements.ts'
import { getHclOrJsonStringField, readHclOrJsonFile } from '../entry-text.ts'
import { cliError } from '../errors.ts'
import { warnOfDrains } from './drain-warnings.ts'
import {
  CAS_FLAGS,
  CONFIG_ENTRY_FLAGS,
  type ConfigEntryKindAndName,
  casQueryFromFlags,
  configEntryApiPath,
  configEntryNameOrDefault,
  kindAndNameFromFlags,
} from './entry-name.ts'
import { describeOrigin, findAppliedEntry, LOCAL_FLAG, warnIfHidden, withLocalHints } from './local.ts'
import { requireLastingEdit } from './owned-entries.ts'

/** Identifies the entry from -kind and -name, or from -filename. @throws ARGUMENTS */
async function entryOf(context: CommandContext): Promise<ConfigEntryKindAndName> {
  const file = context.flags.string('filename')
  if (file === undefined) return kindAndNameFromFlags(context.flags)
  if (context.flags.has('kind') || context.flags.has('name')) {
    throw cliError('ARGUMENTS', { message: "filename can't be used with kind or name" })
  }
  if (context.flags.has('namespace')) {
    throw cliError('ARGUMENTS', {
      message:
        'Cannot use -namespace with -filename: instead, include the namespace in the file’s Name field, as in prod_api',
    })
  }
  const entry = await readHclOrJsonFile(file, 'Failed to decode config entry input', context)
  const kind = getHclOrJsonStringField(entry, 'Kind')
  const name = configEntryNameOrDefault(kind, getHclOrJsonStringField(entry, 'Name'))
  if (kind !== '' && name !== '') return { kind, name }
  throw cliError('ARGUMENTS', {
    message: `Cannot delete the config entry in "${file}": the file must specify a kind and a name`,
  })
}

export const command: Command = {
  name: 'config delete',
  exits: WAIT_EXITS,
  flags: {
    ...API_FLAGS,
    ...WAIT_FLAGS,
    ...CONFIG_ENTRY_FLAGS,
    ...CAS_FLAGS,
    ...LOCAL_FLAG,
    force: { kind: 'bool', help: 'Delete the entry even if a Kubernetes controller may write it again' },
    filename: {
      kind: 'string',
      value: 'file',
      help: 'File containing the entry to delete, instead of -kind and -name',
    },
  },
  async run(context) {
    const { flags, print, warn } = context
    const query = casQueryFromFlags(flags)
    const timeoutMs = waitTimeoutMs(flags)
    const entry = await entryOf(context)
    const label = `${entry.kind}/${entry.name}`
    return withAgentApi(context, async (agent) => {
      const doing = `Error deleting config entry ${label}`
      if (!flags.bool('force'))
        await requireLastingEdit(context, agent, { ...entry, doing, after: () => undefined, ifGone: 'add -force' })
      await warnOfDrains(context, agent, entry)
      const isLocal = flags.bool('local')
      const { body } = await withLocalHints(flags, entry.kind, () =>
        agent.send(doing, 'DELETE', configEntryApiPath(entry, isLocal), { query }),
      )
      const deleted = query.cas === undefined || body.toString('utf8').trim() === 'true'
      if (deleted) print(`Config entry deleted: ${label}`)
      else warn(`Config entry not deleted: ${label}`)
      if (!deleted) return 1
      if (!isLocal) await warnIfHidden(context, agent, entry)
      const applied = isLocal ? await findAppliedEntry(agent, entry).catch(() => undefined) : undefined
      if (applied) warn(escapeLine(`Note: ${label} is now ${describeOrigin(applied)}.`))
      return awaitChanges(agent, [{ ...entry, isLocal, effect: 'unknown' }], timeoutMs, context)
    })
  },
}
