/**
 * Timeline of the changes recorded by the federation's datacenters, newest first.
 */
import { useState } from 'preact/hooks'
import { type Health, HealthIcon } from '../parts/health.tsx'
import { RelativeTime } from '../parts/parts.tsx'
import type { DatacenterStatusReport } from './federation.ts'

const INITIAL_CHANGE_COUNT = 6
const HEALTH: Readonly<Record<string, Health>> = {
  LINK_MADE: 'passing',
  LINK_HEALED: 'passing',
  LINK_BROKEN: 'critical',
  GATEWAY_GONE: 'warning',
  DATACENTER_LEFT: 'warning',
}

/** Lists the changes, each with the datacenter that reported it. */
export function FederationTimeline({ views }: { readonly views: readonly DatacenterStatusReport[] }) {
  const [isAll, setAll] = useState(false)
  const reported = views.flatMap(({ from, live: { value } }) => (value === undefined ? [] : [{ from, value }]))
  const changes = reported
    .flatMap(({ from, value }) => value.Changes.map((change) => ({ from, ...change })))
    .sort((left, right) => (left.At < right.At ? 1 : -1))
  // Find the time from which all datacenters have history.
  const since = reported
    .map(({ value }) => value.ChangesSince)
    .sort()
    .at(-1)
  if (!since) return null
  return (
    <section aria-labelledby="timeline-heading">
      <h2 id="timeline-heading">Recent changes</h2>
      {changes.length > 0 && (
        <ol class="card timeline">
          {(isAll ? changes : changes.slice(0, INITIAL_CHANGE_COUNT)).map(({ from, At, Code, Message }) => (
            <li key={`${from} ${At} ${Message}`}>
              <span class="soft">
                <RelativeTime at={At} />
              </span>
              <bdi>{from}</bdi>
              <Change health={HEALTH[Code]} words={Message} />
            </li>
          ))}
        </ol>
      )}
      <p class="soft">
        {changes.length === 0 && 'No changes. '}Servers hold this history in memory. Recording started{' '}
        <RelativeTime at={since} />.
      </p>
      {changes.length > INITIAL_CHANGE_COUNT && (
        <button type="button" onClick={() => setAll(!isAll)}>
          {isAll ? 'Show the newest' : `Show all ${changes.length}`}
        </button>
      )}
    </section>
  )
}

/** Shows one change. Improvements and failures get a health icon; neutral changes are plain text. */
function Change({ health, words }: { readonly health: Health | undefined; readonly words: string }) {
  return health === undefined ? <span class="plain">{words}</span> : <HealthIcon health={health} words={words} />
}
