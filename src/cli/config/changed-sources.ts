/**
 * Finds the callers that a write of service-intentions may have allowed. `-wait` waits for their proxies too.
 */
import { isDeepStrictEqual } from 'node:util'
import { any, list, string, struct } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import { configEntryApiPath } from './entry-name.ts'

/** With more callers, the URL could become too long. */
const MAX_CALLERS = 50

const Source = struct('Source', { Name: string, Datacenter: string, Action: string, Permissions: any })
type Source = ReturnType<typeof Source.of>
const Entry = struct('ServiceIntentions', { Sources: list(Source) })

/** Returns undefined if the entry cannot be read. */
export function readSources(agent: AgentApi, name: string): Promise<readonly Source[] | undefined> {
  const path = configEntryApiPath({ kind: 'service-intentions', name })
  return agent.find('Error reading the entry', { path, kind: Entry }, { stale: false }).then(
    (entry) => entry?.Sources ?? [],
    () => undefined,
  )
}

/** Returns the sources that are new or changed and do not deny, and those that no longer restrict. */
export function callersThatMayGain(
  before: readonly Source[] | undefined,
  after: readonly Source[] | undefined,
): readonly string[] {
  if (!before || !after) return ['*']
  const onlyIn = (these: readonly Source[], those: readonly Source[]) =>
    these.filter((source) => !those.some((other) => isDeepStrictEqual(source, other)))
  const sources = [
    ...onlyIn(after, before).filter(({ Action }) => Action !== 'deny'),
    ...onlyIn(before, after).filter(({ Action }) => Action !== 'allow'),
  ]
  const names = [...new Set(sources.map(({ Name }) => Name))]
  return names.length > MAX_CALLERS ? ['*'] : names
}
