/**
 * The table of a datacenter's proxies: whether each has its configuration, and if not, since when and why.
 */
import { useMemo, useState } from 'preact/hooks'
import { formatCountOfTotal, Notice, Page, QueryResultView, RelativeTime } from '../parts/parts.tsx'
import { pageUrl } from '../parts/router.ts'
import { type ListFilter, NothingFound, SearchBar, searchText, selectedFilterValue } from '../parts/search.tsx'
import { useLiveQuery } from '../server/live.ts'
import type { ProxyList, ProxyStatus } from '../server/responses.ts'
import { allProxies, PROXY_STATES, ProxyState, proxiesPath } from './proxy-state.tsx'

const STATE: ListFilter = {
  name: 'state',
  label: 'State',
  options: {
    any: 'any',
    attention: 'needs attention',
    ...Object.fromEntries(PROXY_STATES.map((each) => [each, each])),
  },
}
const COLUMNS = ['Service and proxy', 'Node', 'Data plane', 'Server', 'Certificate expires', 'State', 'Since']
const ROWS_AT_ONCE = 100
const collator = new Intl.Collator(undefined, { numeric: true })

export function ProxiesPage({ datacenter }: { readonly datacenter: string }) {
  const live = useLiveQuery<ProxyList>(proxiesPath(datacenter), { polls: true })
  return (
    <Page title="Proxies" datacenter={datacenter}>
      <SearchBar label="Search by service, node, server or version" choices={[STATE]} />
      <QueryResultView
        live={live}
        needs="service:read"
        isEmpty={({ Proxies, Disconnected, Silent }) => [Proxies, Disconnected, Silent].every((each) => !each?.length)}
        empty={<Notice title="No proxies yet" />}
      >
        {(list) => (
          <>
            {(list.Silent ?? []).map(({ Node, Reason }) => (
              <p key={Node} class="banner warning" role="alert">
                <span>
                  Server <bdi>{Node}</bdi> did not report its proxies: <bdi>{Reason}</bdi>
                </span>
              </p>
            ))}
            <ProxyTable datacenter={datacenter} list={list} />
          </>
        )}
      </QueryResultView>
    </Page>
  )
}

const urgency = ({ NeedsAttention, State }: ProxyStatus): number => (NeedsAttention ? 0 : State === 'current' ? 2 : 1)

const compareProxies = (left: ProxyStatus, right: ProxyStatus): number =>
  urgency(left) - urgency(right) ||
  collator.compare(left.Service, right.Service) ||
  collator.compare(left.ID, right.ID) ||
  collator.compare(left.Node, right.Node)

function matches(proxy: ProxyStatus, state: string, text: string): boolean {
  const hasState = state === 'any' || (state === 'attention' ? proxy.NeedsAttention : proxy.State === state)
  const { Service, ID, Node, Server, DataPlane, Version, Reason = '' } = proxy
  // The other pages write `shop_api` as `shop/api`.
  const fields = [Service, Service.replace('_', '/'), ID, Node, Server, `${DataPlane} ${Version}`, Reason]
  return hasState === true && fields.some((field) => field.toLowerCase().includes(text))
}

function ProxyTable({ datacenter, list }: { readonly datacenter: string; readonly list: ProxyList }) {
  const [limit, setLimit] = useState(ROWS_AT_ONCE)
  const [state, text] = [selectedFilterValue(STATE), searchText()]
  const all = useMemo(() => allProxies(list).sort(compareProxies), [list])
  const shown = useMemo(() => all.filter((proxy) => matches(proxy, state, text)), [all, state, text])
  const urgent = all.filter(({ NeedsAttention }) => NeedsAttention).length
  return (
    <>
      <p class="soft" role="status">
        {formatCountOfTotal(shown.length, all.length, 'proxy', 'proxies')}
        {urgent > 0 && <span class="wrong">{`, ${urgent} ${urgent === 1 ? 'needs' : 'need'} attention`}</span>}
      </p>
      {shown.length === 0 && all.length > 0 && <NothingFound />}
      {shown.length > 0 && (
        <table class="card proxy-table" aria-label="Proxies">
          <thead>
            <tr>
              {COLUMNS.map((title) => (
                <th key={title} scope="col">
                  {title}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.slice(0, limit).map((proxy) => (
              <Row key={JSON.stringify([proxy.Node, proxy.ID, proxy.Server])} datacenter={datacenter} proxy={proxy} />
            ))}
          </tbody>
        </table>
      )}
      {shown.length > limit && (
        <button type="button" onClick={() => setLimit(limit + ROWS_AT_ONCE)}>
          Show {Math.min(ROWS_AT_ONCE, shown.length - limit)} more
        </button>
      )}
    </>
  )
}

const timeOrDash = (at: string | undefined) => (at ? <RelativeTime at={at} /> : '–')

function Row({ datacenter, proxy }: { readonly datacenter: string; readonly proxy: ProxyStatus }) {
  const { Service, ServiceID, ID, Node, DataPlane, Version, Server, CertificateEnds, StateSince, Reason } = proxy
  const instance = ServiceID === '' ? [] : ['instances', Node, ServiceID]
  return (
    <tr>
      <th scope="row">
        {Service !== '' && (
          <a href={pageUrl(datacenter, 'services', Service, ...instance)}>
            <bdi>{Service}</bdi>
          </a>
        )}
        <bdi class="detail">{ID}</bdi>
      </th>
      <td data-label="Node">
        <bdi>{Node}</bdi>
      </td>
      <td data-label="Data plane">
        <bdi>{`${DataPlane} ${Version}`.trim() || '–'}</bdi>
      </td>
      <td data-label="Server">
        <bdi>{Server || '–'}</bdi>
      </td>
      <td data-label="Certificate expires">{timeOrDash(CertificateEnds)}</td>
      <td data-label="State">
        <ProxyState proxy={proxy} />
        {Reason && <bdi class="detail">{Reason}</bdi>}
      </td>
      <td data-label="Since">{timeOrDash(StateSince)}</td>
    </tr>
  )
}
