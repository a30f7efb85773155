/**
 * `hanse config write`: creates or replaces a config entry, from a file or standard input.
 */
import { isWildcardName } from '#base'
import { CONFIG_ENTRY_SCHEMAS, findRepeatedKeys, isConfigEntryKind } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { WAIT_EXITS, WAIT_FLAGS, waitTimeoutMs } from '../connect/acknowledgements.ts'
import { getHclOrJsonStringField, readHclOrJsonFile } from '../entry-text.ts'
import { callersThatMayGain, changedSources, deniedCallers, effectOfWrite, readSources } from './changed-sources.ts'
import { warnOfDrains } from './drain-warnings.ts'
import { CAS_FLAGS, casQueryFromFlags, configApiRoot, configEntryNameOrDefault } from './entry-name.ts'
import { finishChanges, LOCAL_FLAG, noteOwnEntry, withLocalHints } from './local.ts'
import { requireLastingWrite } from './owned-entries.ts'

export const command: Command = {
  name: 'config write',
  usage: 'FILE',
  help: `Writes the config entry in FILE (HCL or JSON; - reads standard input). You can run this in any datacenter: the entry is
written in the primary datacenter and replicated from there. With -local, it applies only in this datacenter, instead of the
federation's entry, whose denies still hold. An exported-services entry is always this datacenter's own.`,
  args: [1, 1],
  exits: WAIT_EXITS,
  flags: { ...API_FLAGS, ...WAIT_FLAGS, ...CAS_FLAGS, ...LOCAL_FLAG },
  async run(context) {
    const { args, flags, print, warn } = context
    const timeoutMs = waitTimeoutMs(flags)
    const query = casQueryFromFlags(flags)
    const entry = await readHclOrJsonFile(args[0] ?? '', 'Failed to decode config entry input', context)
    const kind = getHclOrJsonStringField(entry, 'Kind')
    const name = configEntryNameOrDefault(kind, getHclOrJsonStringField(entry, 'Name'))
    const label = `${kind}/${name}`
    const isLocal = flags.bool('local')
    return withAgentApi(context, async (agent) => {
      agent.reportRepeatedKeys(
        findRepeatedKeys(entry, isConfigEntryKind(kind) ? CONFIG_ENTRY_SCHEMAS[kind] : undefined),
      )
      // Other entries can outrank a deny to a wildcard, which deserves a warning also without -wait.
      const readsSources = kind === 'service-intentions' && (timeoutMs !== undefined || isWildcardName(name))
      const sourcesOf = () => (readsSources ? readSources(agent, name, isLocal) : [])
      const doing = `Error writing config entry ${label}`
      await requireLastingWrite(context, agent, { doing, kind, name }, entry)
      await warnOfDrains(context, agent, { kind, name }, entry)
      const sourcesBefore = await sourcesOf()
      const { body } = await withLocalHints(flags, kind, () =>
        agent.send(doing, 'PUT', configApiRoot(isLocal), { query, body: entry }),
      )
      const written = body.toString('utf8').trim() === 'true'
      if (written) print(`Config entry written: ${label}`)
      else warn(`Config entry not updated: ${label}`)
      if (!written) return 1
      if (isLocal) noteOwnEntry(context, { kind, name })
      const sourcesAfter = await sourcesOf()
      const callers = callersThatMayGain(sourcesBefore, sourcesAfter)
      const effect = effectOfWrite(sourcesBefore, sourcesAfter)
      const changed = { ...changedSources(sourcesBefore, sourcesAfter), ...deniedCallers(sourcesBefore, sourcesAfter) }
      return finishChanges(context, agent, [{ kind, name, callers, ...changed, effect }], timeoutMs)
    })
  },
}
