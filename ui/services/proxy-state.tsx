/**
 * Whether a proxy has its configuration, as `hanse connect status` reports it.
 */
import { type Health, HealthIcon } from '../parts/health.tsx'
import { apiPath, withQueryParams } from '../server/request.ts'
import type { ProxyList, ProxyStatus } from '../server/responses.ts'

export const PROXY_STATES = ['current', 'behind', 'rejecting', 'disconnected', 'unsupported', 'unknown'] as const

/** The API path of a datacenter's proxies, or of those of one service. */
export function proxiesPath(datacenter: string, service?: string): string {
  return withQueryParams(apiPath(datacenter, '/v1/internal/proxies'), { service, 'omit-upstreams': '' })
}

/** Lists the connected and the disconnected proxies. */
export function allProxies({ Proxies, Disconnected }: ProxyList): ProxyStatus[] {
  return [...(Proxies ?? []), ...(Disconnected ?? [])]
}

function healthOf({ State, NeedsAttention, Phase }: ProxyStatus): Health {
  if (NeedsAttention) return 'critical'
  if (State === 'current') return 'passing'
  return State === 'unknown' || Phase ? 'unknown' : 'warning'
}

export function ProxyState({ proxy }: { readonly proxy: ProxyStatus }) {
  const words = (
    <>
      {proxy.State}
      {proxy.Phase && ` (${proxy.Phase})`}
      {proxy.NeedsAttention && <span class="unseen">, needs attention</span>}
    </>
  )
  return <HealthIcon health={healthOf(proxy)} words={words} />
}
