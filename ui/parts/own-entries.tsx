/**
 * The config entries that a datacenter applies, and the notices for those that are its own and not the federation's.
 */

import { type LiveQueryState, useLiveQuery } from '../server/live.ts'
import { apiPath, withQueryParams } from '../server/request.ts'
import type { ConfigEntry, EffectiveEntry } from '../server/responses.ts'
import { CopyableText } from './parts.tsx'
import { shellWord } from './shell.ts'

const EFFECTIVE_PATH = '/v1/effective-config'

export const isOwnEntry = ({ Origin }: EffectiveEntry): boolean => Origin !== 'federation'

/** Watches all entries that a datacenter applies. Consul has only the federation's. */
export function useEffectiveEntries(datacenter: string): LiveQueryState<readonly EffectiveEntry[]> {
  const live = useLiveQuery<readonly EffectiveEntry[]>(apiPath(datacenter, `${EFFECTIVE_PATH}/`))
  const isConsul = live.error?.status === 404 || !!live.error?.message.includes("rpc: can't find")
  const { value, ...rest } = useLiveQuery<readonly ConfigEntry[]>(
    isConsul ? apiPath(datacenter, '/v1/config/') : undefined,
  )
  if (!isConsul) return live
  return { ...rest, ...(value && { value: value.map((Entry) => ({ Entry, Origin: 'federation' as const })) }) }
}

/** Polls a datacenter's own entries of a kind, or with one name. The page's main query needs the connection. */
export function useOwnEntries(datacenter: string, kind: string, name?: string): readonly EffectiveEntry[] {
  const all = apiPath(datacenter, EFFECTIVE_PATH, kind, ...(name ? [name] : []))
  const path = name === '' ? undefined : withQueryParams(all, { own: 'true' })
  return useLiveQuery<readonly EffectiveEntry[]>(path, { polls: true }).value?.filter(isOwnEntry) ?? []
}

/** Marks an entry that is the datacenter's own. */
export function OwnEntryBadges({ datacenter, own }: { readonly datacenter: string; readonly own: EffectiveEntry }) {
  return (
    <>
      <span class="badge">
        Own entry of <bdi>{datacenter}</bdi>
      </span>
      {!!own.Problems?.length && <span class="badge">Not wholly in effect</span>}
    </>
  )
}

/** Says that edits of the federation's entry do not reach the datacenter, and where its own entry is changed. */
export function OwnEntryNotice({ datacenter, own }: { readonly datacenter: string; readonly own: EffectiveEntry }) {
  const { Entry, Origin, Cluster, IsOverlay, Problems } = own
  const name = Entry.Name ?? Entry.Kind
  const exception = IsOverlay
    ? 'its denies, and the callers that the resource omits'
    : 'its denies and JWT requirements'
  const selection = `-datacenter ${shellWord(datacenter)} -kind ${shellWord(Entry.Kind)} -name ${shellWord(name)}`
  return (
    <div class="banner">
      <p>
        <bdi>{datacenter}</bdi> has its own {Entry.Kind} entry for <bdi>{name}</bdi>,{' '}
        {Origin === 'api'
          ? 'written with -local'
          : `from a Kubernetes resource${Cluster ? ` in cluster ${Cluster}` : ''}`}
        . Changes to the federation's entry do not apply there
        {Entry.Kind === 'service-intentions' && `, except for ${exception}`}.
      </p>
      {Problems?.map((problem) => (
        <p key={problem}>
          <strong>Not wholly in effect:</strong> <bdi>{problem}</bdi>
        </p>
      ))}
      <p>
        {Origin === 'api' ? "Change it with -local. To return to the federation's entry:" : 'To find the resource:'}
      </p>
      <CopyableText
        text={
          Origin === 'api'
            ? `hanse config delete -local ${selection}`
            : `kubectl get ${shellWord(Entry.Kind.replaceAll('-', ''))} --all-namespaces`
        }
      />
    </div>
  )
}
