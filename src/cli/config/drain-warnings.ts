/**
 * Warns before `hanse config write` or `delete` makes a change that drains Envoy's connections.
 */
import { HanseError } from '#base'
import { encodePathSegment } from '#client'
import type { AgentApi } from '../agent-api.ts'
import type { CommandContext } from '../command.ts'
import { type ConfigEntryKindAndName, configEntryApiPath } from './entry-name.ts'

/** Prints the warnings to standard error. @param written - the new entry; undefined for a deletion */
export async function warnOfDrains(
  { warn }: CommandContext,
  agent: AgentApi,
  entry: ConfigEntryKindAndName,
  written?: unknown,
): Promise<void> {
  const { DRAINING_CHANGES, decodeEntryJson, findDrainWarnings } = await import('#mesh')
  if (!DRAINING_CHANGES.some(([, kinds]) => kinds.includes(entry.kind))) return
  const get = async (path: string) => {
    const { status, body } = await agent.getRaw('Error reading the current configuration', path, {})
    return status === 404 ? undefined : body.toString('utf8')
  }
  const read = async (name: ConfigEntryKindAndName) => {
    const text = await get(configEntryApiPath(name))
    return text === undefined ? undefined : decodeEntryJson(text)
  }
  try {
    const isService = entry.kind === 'service-defaults'
    const after = written === undefined ? undefined : decodeEntryJson(JSON.stringify(written))
    const before = await read(entry)
    // A service that is being set up has no connections yet.
    if (isService && !before && !(await get(`/v1/catalog/connect/${encodePathSegment(entry.name)}`))?.includes('{'))
      return
    const defaults = isService ? await read({ kind: 'proxy-defaults', name: 'global' }) : undefined
    for (const warning of findDrainWarnings(before, after, defaults)) warn(`Warning: ${warning}`)
  } catch (error) {
    // The write itself reports an invalid entry, a missing permission or an unreachable agent.
    if (!(error instanceof HanseError)) throw error
  }
}
