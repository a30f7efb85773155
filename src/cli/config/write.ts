/**
 * `hanse config write`: creates or replaces a config entry, from a file or standard input.
 */
import { CONFIG_ENTRY_SCHEMAS, findRepeatedKeys, isConfigEntryKind } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { awaitChanges, WAIT_EXITS, WAIT_FLAGS, waitTimeoutMs } from '../connect/acknowledgements.ts'
import { getHclOrJsonStringField, readHclOrJsonFile } from '../entry-text.ts'
import { callersThatMayGain, effectOfWrite, readSources } from './changed-sources.ts'
import { warnOfDrains } from './drain-warnings.ts'
import { CAS_FLAGS, casQueryFromFlags, configEntryNameOrDefault } from './entry-name.ts'

export const command: Command = {
  name: 'config write',
  usage: 'FILE',
  help: `Writes the config entry in FILE (HCL or JSON; - reads standard input). You can run this in any datacenter: the entry is
written in the primary datacenter and replicated from there.`,
  args: [1, 1],
  exits: WAIT_EXITS,
  flags: { ...API_FLAGS, ...WAIT_FLAGS, ...CAS_FLAGS },
  async run(context) {
    const { args, flags, print, warn } = context
    const timeoutMs = waitTimeoutMs(flags)
    const query = casQueryFromFlags(flags)
    const entry = await readHclOrJsonFile(args[0] ?? '', 'Failed to decode config entry input', context)
    const kind = getHclOrJsonStringField(entry, 'Kind')
    const name = configEntryNameOrDefault(kind, getHclOrJsonStringField(entry, 'Name'))
    const label = `${kind}/${name}`
    return withAgentApi(context, async (agent) => {
      agent.reportRepeatedKeys(
        findRepeatedKeys(entry, isConfigEntryKind(kind) ? CONFIG_ENTRY_SCHEMAS[kind] : undefined),
      )
      const sourcesOf = () => (timeoutMs !== undefined && kind === 'service-intentions' ? readSources(agent, name) : [])
      await warnOfDrains(context, agent, { kind, name }, entry)
      const sourcesBefore = await sourcesOf()
      const doing = `Error writing config entry ${label}`
      const { body } = await agent.send(doing, 'PUT', '/v1/config', { query, body: entry })
      const written = body.toString('utf8').trim() === 'true'
      if (written) print(`Config entry written: ${label}`)
      else warn(`Config entry not updated: ${label}`)
      if (!written) return 1
      const sourcesAfter = await sourcesOf()
      const callers = callersThatMayGain(sourcesBefore, sourcesAfter)
      const effect = effectOfWrite(sourcesBefore, sourcesAfter)
      return awaitChanges(agent, [{ kind, name, callers, effect }], timeoutMs, context)
    })
  },
}
