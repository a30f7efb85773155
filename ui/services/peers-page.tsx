/**
 * The list page for a datacenter's cluster peers, with the services that each imports and exports.
 */
import { type Health, HealthIcon } from '../parts/health.tsx'
import { Notice, Page, pluralize, QueryResultView } from '../parts/parts.tsx'
import { ElapsedTime } from '../parts/units.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'

interface Peering {
  readonly Name: string
  readonly State: string
  readonly StreamStatus?: {
    readonly ImportedServices?: readonly string[] | null
    readonly ExportedServices?: readonly string[] | null
    readonly LastReceive?: string | null
  }
}

const HEALTH: Readonly<Record<string, Health>> = { ACTIVE: 'passing', FAILING: 'critical', TERMINATED: 'critical' }
/** Longer lists are collapsed. */
const MAX_OPEN_NAMES = 8

/** It polls, because a stream that falls silent changes no record. */
export function PeersPage({ datacenter }: { readonly datacenter: string }) {
  const live = useLiveQuery<readonly Peering[]>(apiPath(datacenter, '/v1/peerings'), { polls: true })
  return (
    <Page title="Peers" datacenter={datacenter}>
      <p class="soft">
        A peer is another mesh. It sees only what is exported to it, and calls only what an intention with its name
        allows.
      </p>
      <QueryResultView
        live={live}
        needs="peering:read"
        isEmpty={(peerings) => peerings.length === 0}
        empty={
          <Notice title="No peers yet">
            <p>
              Start with <code>hanse k8s peer</code>, or with <code>hanse peering generate-token</code>.
            </p>
          </Notice>
        }
      >
        {(peerings) => (
          <table class="card aligned">
            <thead>
              <tr>
                {['Peer', 'State', 'Age of imports', 'Imported services', 'Exported services'].map((title) => (
                  <th key={title} scope="col">
                    {title}
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {peerings.map((peering) => (
                <Row key={peering.Name} {...peering} />
              ))}
            </tbody>
          </table>
        )}
      </QueryResultView>
    </Page>
  )
}

function Row({ Name, State, StreamStatus }: Peering) {
  const { ImportedServices, ExportedServices, LastReceive } = StreamStatus ?? {}
  return (
    <tr>
      <th scope="row">
        <bdi>{Name}</bdi>
      </th>
      <td data-label="State">
        <HealthIcon health={HEALTH[State] ?? 'unknown'} words={State.toLowerCase()} />
      </td>
      <td data-label="Age of imports">
        {LastReceive && State !== 'TERMINATED' ? <ElapsedTime since={LastReceive} /> : <span class="soft">none</span>}
      </td>
      <td data-label="Imported services">
        <Names names={ImportedServices ?? []} />
      </td>
      <td data-label="Exported services">
        <Names names={ExportedServices ?? []} />
      </td>
    </tr>
  )
}

function Names({ names }: { readonly names: readonly string[] }) {
  if (names.length === 0) return <span class="soft">none</span>
  const list = <bdi class="said">{names.join(', ')}</bdi>
  if (names.length <= MAX_OPEN_NAMES) return list
  return (
    <details>
      <summary>{pluralize(names.length, 'service')}</summary>
      {list}
    </details>
  )
}
