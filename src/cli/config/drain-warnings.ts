/**
 * Warns before `hanse config write` or `delete` makes a change that drains Envoy's connections.
 */
import { HanseError } from '#base'
import { encodePathSegment } from '#client'
import type { AgentApi } from '../agent-api.ts'
import type { CommandContext } from '../command.ts'
import { type ConfigEntryKindAndName, configEntryApiPath } from './entry-name.ts'
import { findAppliedEntry } from './local.ts'

/** Prints the warnings to standard error. @param written - the new entry; undefined for a deletion */
export async function warnOfDrains(
  { flags, warn }: CommandContext,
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
    const applied = async (name: ConfigEntryKindAndName) => (await findAppliedEntry(agent, name))?.Entry
    // The federation's entry changes for the datacenters that follow it, and returns when a local one is deleted.
    const isLocal = flags.bool('local')
    const before = await (isLocal ? applied : read)(entry)
    const remaining = isLocal && written === undefined ? await read(entry) : undefined
    const after = written === undefined ? remaining : decodeEntryJson(JSON.stringify(written))
    // A service that is being set up has no connections yet.
    if (isService && !before && !(await get(`/v1/catalog/connect/${encodePathSegment(entry.name)}`))?.includes('{'))
      return
    const defaults = isService ? await applied({ kind: 'proxy-defaults', name: 'global' }) : undefined
    for (const warning of findDrainWarnings(before, after, defaults)) warn(`Warning: ${warning}`)
  } catch (error) {
    // The write itself reports an invalid entry, a missing permission or an unreachable agent.
    if (!(error instanceof HanseError)) throw error
  }
}
